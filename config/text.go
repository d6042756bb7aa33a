package config

import (
	"context"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// Text is a non-secret string that may come from a file (!file path) or a store (!ssm NAME). It is for generated
// content, such as a certificate.
type Text string

// decodeText decodes a Text. It reads a file immediately, because roles validate the content before any host is
// contacted.
func (d *decoder) decodeText(n *yaml.Node, out reflect.Value, path string) {
	switch {
	case n.ShortTag() == tagSecret && n.Kind == yaml.ScalarNode: // already resolved to the file's content
		out.SetString(n.Value)
	case n.ShortTag() != "!file" && !isStored(n) && !yamlnode.IsVault(n):
		if d.checkTag(n, path) {
			d.decodeScalar(n, out, path)
		}
	default:
		value, err := d.files.fetchOnce(context.Background(), n)
		if err != nil {
			d.addProblem(n, path, "%v", err)
			value = n.Value // so that it is not also reported as missing
		}
		out.SetString(value)
	}
}

// isPublic reports whether a file contains only certificates, which anyone may read.
func isPublic(path string) bool {
	text, err := inputfile.Read(path, maxSecret)
	text = inputfile.Decode(text)
	return err == nil && strings.HasPrefix(string(text), "-----BEGIN CERTIFICATE-----") && !strings.Contains(string(text), "PRIVATE KEY")
}

// Included returns the files named by !file. The first result lists the files that can be copied with the inventory:
// they have a relative path and contain only certificates. The second lists all other files, with their paths as
// written.
func (f *Files) Included() (certificates, others []string) {
	for _, n := range f.secretSources() {
		if n.ShortTag() != "!file" {
			continue
		}
		dir := filepath.Dir(f.Pos(n).File)
		path := filepath.Join(dir, n.Value)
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
