package jinja

import (
	"path"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// PluginPath is the Lookup.Plugin value for the filters and tests that ask the controller's file system. Its terms
// are the name of the filter or test, and a path.
const PluginPath = "(path)"

var (
	urlParts = regexp.MustCompile(`(?s)^(?:([A-Za-z][A-Za-z0-9+.-]*):)?(?://([^/?#]*))?([^?#]*)(?:\?([^#]*))?#?(.*)$`)
	urlHost  = regexp.MustCompile(`^(([^:]*)(:.*)?@)?(\[.*\]|[^:]*):?(.*)$`)
)

func (c *call) probePath(question, name string) string {
	return c.runLookup(PluginPath, value.Texts([]string{question, name}).Content, value.Map()).Content[0].Value
}

func probesPath(builtin string) bool {
	return slices.Contains([]string{"expanduser", "realpath", "relpath", "exists", "directory", "file", "link"}, builtin)
}

func pathFilters() table {
	probe := stringBuiltin("", func(c *call) string { return c.probePath(c.name, c.input()) })
	return table{
		"expanduser": probe, "realpath": probe, "urlsplit": {"query", splitURL},
		"normpath": fromStringFunc(func(s string) string {
			return ifElse(len(s)-len(strings.TrimLeft(s, "/")) == 2, "/", "") + path.Clean(s)
		}),
		"relpath": stringBuiltin("start", func(c *call) string {
			absolute := func(name string) string {
				if path.IsAbs(name) {
					return name
				}
				return path.Join(c.probePath("realpath", "."), name)
			}
			return must(filepath.Rel(absolute(c.stringArg(0, ".")), absolute(c.input())))
		}),
	}
}

func pathTests() table {
	probe := boolBuiltin("", func(c *call) bool { return c.probePath(c.name, c.input()) == "true" })
	return table{"exists": probe, "directory": probe, "file": probe, "link": probe}
}

// splitURL decodes nothing and accepts any text, unlike net/url.
func splitURL(c *call) *yaml.Node {
	part := urlParts.FindStringSubmatch(c.input())
	host := urlHost.FindStringSubmatch(part[2])
	if deriver, masks := c.scope.(Deriver); masks {
		deriver.Derive(c.input(), strings.TrimPrefix(host[3], ":"))
	}
	ifGiven := func(written string, v *yaml.Node) *yaml.Node { return ifElse(written == "", value.Null(), v) }
	all := value.Set(value.Map(), "fragment", stringNode(part[5]))
	value.Set(all, "hostname", ifGiven(host[4], stringNode(strings.ToLower(strings.Trim(host[4], "[]")))))
	value.Set(all, "netloc", stringNode(part[2]))
	value.Set(all, "password", ifGiven(host[3], stringNode(strings.TrimPrefix(host[3], ":"))))
	value.Set(all, "path", stringNode(part[3]))
	value.Set(all, "port", ifGiven(host[5], value.Int(parseCount(host[5]))))
	value.Set(all, "query", stringNode(part[4]))
	value.Set(all, "scheme", stringNode(strings.ToLower(part[1])))
	value.Set(all, "username", ifGiven(host[1], stringNode(host[2])))
	if c.stringArg(0, "") == "" {
		return all
	}
	return c.requireDefined(getItem(all, c.args[0]))
}
