//go:build linux

package files

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
)

// packArchives packs a tree of directories, files and symlinks as a tar.gz and as a zip archive.
func packArchives(t *testing.T, files tree) map[string][]byte {
	var tarred, zipped bytes.Buffer
	compressor := gzip.NewWriter(&tarred)
	tw, zw := tar.NewWriter(compressor), zip.NewWriter(&zipped)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		data := files[name]
		th, mode := &tar.Header{Name: name, Mode: 0o750, Uid: os.Geteuid(), Gid: os.Getegid()}, fs.FileMode(0o750)
		if target, is := strings.CutPrefix(data, "-> "); is {
			th.Typeflag, th.Linkname, data, mode = tar.TypeSymlink, target, target, fs.ModeSymlink
		} else {
			th.Size = int64(len(data))
		}
		must(t, tw.WriteHeader(th))
		_, err := tw.Write([]byte(data[:th.Size]))
		must(t, err)
		zh := &zip.FileHeader{Name: name}
		zh.SetMode(mode)
		entry, err := zw.CreateHeader(zh)
		must(t, err)
		_, err = entry.Write([]byte(data))
		must(t, err)
	}
	must(t, tw.Close())
	must(t, compressor.Close())
	must(t, zw.Close())
	return map[string][]byte{"tar": tarred.Bytes(), "zip": zipped.Bytes()}
}

func TestUnarchive(t *testing.T) {
	archives := packArchives(t, tree{"p/": "", "p/a b": "A", "p/q/": "", "p/z": "Z"})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if data, ok := archives[r.URL.Path[1:]]; ok {
			_, _ = w.Write(data)
			return
		}
		http.Redirect(w, r, strings.TrimPrefix(r.URL.Path, "/moved"), http.StatusFound)
	}))
	defer server.Close()
	for _, tc := range []struct {
		kinds, args string
		want        tree
	}{
		{"tar zip", `list_files: yes`, tree{"p": "0750/", "p/a b": "0750 A", "p/q": "0750/", "p/z": "0750 Z"}},
		{"tar zip", `mode: 0700, exclude: ["*z"]`, tree{"p": "0700/", "p/a b": "0700 A", "p/q": "0700/"}},
		{"tar zip", `mode: go=`, tree{"p": "0700/", "p/a b": "0700 A", "p/q": "0700/", "p/z": "0700 Z"}},
		{"tar", `extra_opts: [--strip-components=1]`, tree{"a b": "0750 A", "q": "0750/", "z": "0750 Z"}},
		{"tar zip", `creates: .`, tree{}},
	} {
		for kind := range strings.FieldsSeq(tc.kinds) {
			t.Run(kind+" "+tc.args, func(t *testing.T) {
				c, root := newCall(t, nil)
				for pass := range 2 {
					src := `src: "` + server.URL + "/moved/" + kind + `", `
					out, err := runTask(t, c, `unarchive dest: ., remote_src: yes, `+src+tc.args)
					must(t, err)
					got := readTree(t, root)
					if !maps.Equal(got, tc.want) || out.Common().Changed != (pass == 0 && len(got) > 0) {
						t.Errorf("pass %d: %+v, %q", pass, out, got)
					}
				}
			})
		}
	}
}

func TestNoPathEscapesDest(t *testing.T) {
	for _, files := range []tree{{"../x": "new"}, {"l": "-> ..", "l/x": "new"}} {
		for kind, data := range packArchives(t, files) {
			t.Run(kind, func(t *testing.T) {
				c, root := newCall(t, tree{"archive": "0600 " + string(data), "d": "0700/", "x": "0600 old"})
				for range 2 {
					_, err := runTask(t, c, `unarchive src: archive, dest: d, remote_src: yes, mode: 0777`)
					if got := readTree(t, root)["x"]; err == nil || got != "0600 old" {
						t.Errorf("%v, and the file outside is %q", err, got)
					}
				}
			})
		}
	}
}
