package control

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/change/secretuse"
	"github.com/pgrun/pgrun/internal/guard/traits"
	"github.com/pgrun/pgrun/runner"
)

// listUsedSecrets returns the secrets that pgrun's own roles use in the run. isListed is false if they may use any.
func (p *Plan) listUsedSecrets() (keys secretuse.Keys, isListed bool) {
	if !p.options.Playbook.BuiltIn || len(p.applies) > 0 {
		return nil, false
	}
	return secretuse.Of(p.options.Playbook.Path)
}

// needsSecret reports whether the run must not start without a secret of a host, such as patroni.rewind_password.
func (p *Plan) needsSecret(m *member, path string) bool {
	if keys, isListed := p.listUsedSecrets(); !isListed || keys.Contains(path) {
		return true
	}
	// Nothing is known about another program's role, so it gets every secret that it can read.
	section, _, _ := strings.Cut(path, ".")
	return slices.ContainsFunc(p.sectionsFor(m), func(role string) bool {
		entry, isKnown := p.options.Registry.Find(role)
		return isKnown && !isBuiltInRole(entry) && (role == section || slices.Contains(entry.Reads, section))
	})
}

func isBuiltInRole(entry runner.Entry) bool {
	t := reflect.TypeOf(entry.New())
	return t.Kind() == reflect.Pointer && strings.HasPrefix(t.Elem().PkgPath(), "github.com/pgrun/pgrun/roles/")
}

// resolveSecrets returns a host's section with the values of its secrets.
func (p *Plan) resolveSecrets(ctx context.Context, m *member, role string, section *yaml.Node) (*yaml.Node, error) {
	files := p.options.Inventory.Files
	if p.options.Shows { // a read-only user may not have access to the secrets
		return files.ResolveTexts(ctx, section, role)
	}
	resolved, err := files.ResolveNeeded(ctx, section, role, func(path string) bool { return p.needsSecret(m, path) })
	if list, isList := errors.AsType[*config.Error](err); isList {
		for i, problem := range list.Problems {
			if known, key := traits.OfKey(p.options.Registry, problem.Path); known.IfUnreadable[key] != "" {
				list.Problems[i].Message += ". " + known.IfUnreadable[key]
			}
		}
	}
	return resolved, err
}
