package config

import (
	"context"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"
)

// Text is a text that is no secret, and may be in a file (!file path) or a store (!ssm NAME). It is for
// what nobody writes by hand, such as a certificate.
type Text string

// document reads the file at once: a role looks at what is in it before any host is
// contacted.
func (d *decoder) document(n *yaml.Node, out reflect.Value, path string) {
	switch {
	case n.ShortTag() == tagSecret && n.Kind == yaml.ScalarNode: // what was in the file
		out.SetString(n.Value)
	case n.ShortTag() != "!file" && !isStored(n) && !IsVault(n):
		if d.plainTag(n, path) {
			d.scalar(n, out, path)
		}
	default:
		value, err := d.files.ask(context.Background(), n)
		if err != nil {
			d.problem(n, path, "%v", err)
			value = n.Value // so that it is not also reported as missing
		}
		out.SetString(value)
	}
}

// isPublic reports whether a file has nothing but certificates, which everybody may
// read.
func isPublic(path string) bool {
	text, err := readFile(path, maxSecret)
	text = withoutBOM(text)
	return err == nil && strings.HasPrefix(string(text), "-----BEGIN CERTIFICATE-----") && !strings.Contains(string(text), "PRIVATE KEY")
}

// Included returns the files that !file names: those with nothing but certificates that are named by a
// relative path, which can be copied along with the inventory, and all others as they are written.
func (f *Files) Included() (certificates, others []string) {
	for _, n := range f.sources() {
		if n.ShortTag() != "!file" {
			continue
		}
		folder := filepath.Dir(f.Pos(n).File)
		path := filepath.Join(folder, n.Value)
		if !filepath.IsAbs(n.Value) && isPublic(path) {
			certificates = append(certificates, path)
		} else {
			others = append(others, n.Value)
		}
	}
	slices.Sort(certificates)
	slices.Sort(others)
	return slices.Compact(certificates), slices.Compact(others)
}
