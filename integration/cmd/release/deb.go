package main

import (
	"bytes"
	_ "embed"
	"os"
	"path/filepath"
	"text/template"
	"time"
)

var (
	//go:embed nfpm.yaml.tmpl
	nfpmText string
	//go:embed copyright
	copyright []byte
)

// debConfig is the data for nfpm.yaml.tmpl.
type debConfig struct {
	Arch, Version, Time string
	Binary, Texts       string
	Others              map[string]string // the workers of other architectures, by their names
	Manual              []string
}

// writeDebs writes a package for each Linux binary. nfpm is the Go package to run, and scratch is a temporary
// directory.
func (r *release) writeDebs(nfpm, scratch string) error {
	texts := map[string][]byte{"copyright": copyright, "pgrun.1.gz": gzipBytes(r.texts["pgrun.1"])}
	for name, text := range r.texts {
		texts[filepath.Base(name)] = text
	}
	for name, text := range texts {
		if err := os.WriteFile(filepath.Join(scratch, name), text, 0o644); err != nil {
			return err
		}
	}
	for _, binary := range r.workers {
		if err := r.writeDeb(nfpm, scratch, binary); err != nil {
			return err
		}
	}
	return nil
}

func (r *release) writeDeb(nfpm, scratch, binary string) error {
	config := debConfig{
		Arch: archOf(binary), Version: r.version, Time: r.time.Format(time.RFC3339),
		Binary: binary, Texts: scratch, Others: map[string]string{}, Manual: r.manual,
	}
	for _, other := range r.workers {
		if other != binary {
			config.Others[filepath.Base(other)] = other
		}
	}
	page, err := template.New("nfpm").Parse(nfpmText)
	if err != nil {
		return err
	}
	var text bytes.Buffer
	if err := page.Execute(&text, config); err != nil {
		return err
	}
	path := filepath.Join(scratch, "nfpm.yaml")
	if err := os.WriteFile(path, text.Bytes(), 0o644); err != nil {
		return err
	}
	_, err = commandOutput("go", "run", nfpm, "package", "--config", path, "--packager", "deb", "--target", r.dist)
	return err
}
