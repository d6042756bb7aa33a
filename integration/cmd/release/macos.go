package main

import (
	"archive/tar"
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// writeMacArchives replaces each macOS binary with an archive that also has the Linux workers, which it needs to manage
// any host.
func (r *release) writeMacArchives() error {
	controllers, err := filepath.Glob(filepath.Join(r.dist, "pgrun-darwin-*"))
	if err != nil {
		return err
	}
	for _, controller := range controllers {
		archive, err := r.buildTar(controller)
		if err != nil {
			return err
		}
		if err := os.WriteFile(controller+".tar.gz", gzipBytes(archive), 0o644); err != nil {
			return err
		}
		if err := os.Remove(controller); err != nil {
			return err
		}
	}
	return nil
}

// buildTar returns a tar archive with the top-level directory pgrun.
func (r *release) buildTar(controller string) ([]byte, error) {
	programs := map[string]string{"pgrun": controller}
	for _, worker := range r.workers {
		programs[filepath.Base(worker)] = worker
	}
	// Directories get their own entries. Otherwise the umask could make them writable by others, which pgrun rejects.
	files := map[string][]byte{"": nil, "completions/": nil}
	maps.Copy(files, r.texts)
	for name, path := range programs {
		data, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		files[name] = data
	}
	for _, page := range r.manual {
		data, err := os.ReadFile(page)
		if err != nil {
			return nil, err
		}
		files[page] = data
		if dir, _ := filepath.Split(page); dir != "" {
			files[dir] = nil
		}
	}
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		header := &tar.Header{Name: "pgrun/" + name, Size: int64(len(files[name])), Mode: 0o644, ModTime: r.time}
		if files[name] == nil || programs[name] != "" {
			header.Mode = 0o755
		}
		if err := w.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := w.Write(files[name]); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return out.Bytes(), err
}
