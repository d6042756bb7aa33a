package run

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/pyregexp"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/run/wire"
)

// store is the part of the controller's files and environment that was sent to the host.
type store struct{ *step }

func (s store) Exists(path string) bool {
	_, has := s.Files[path]
	return has
}

func (s store) Read(path string) ([]byte, error) {
	if why := s.Broken[path]; why != "" {
		return nil, errors.New(why)
	}
	if !s.Files[path].Inline {
		return nil, notSentError(path)
	}
	return s.Files[path].Content, nil
}

func notSentError(path string) error {
	return &jinja.LimitError{Why: path + " was not sent to this host, which has computed that name, since it may hold " +
		"a secret: move it below files/, templates/, tasks/ or vars/, or write its directory literally in the task"}
}

func (s store) Glob(pattern string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.Files)), func(path string) bool {
		matches, _ := filepath.Match(pyregexp.TranslateGlob(pattern), path) // a malformed pattern matches nothing
		hidden := strings.HasPrefix(filepath.Base(path), ".") && !strings.HasPrefix(filepath.Base(pattern), ".")
		return !matches || hidden || s.Files[path].Mode.IsDir()
	})
}

func (s store) Getenv(name string) (string, bool) {
	text, set := s.Env[name]
	return text, set
}

// sources implements module.Sources.
type sources struct {
	*step
	scope *variables.Scope
}

func (s sources) Find(name string) (module.Source, error) {
	path, err := s.scope.Files.Find(s.scope.Files.Folder, name)
	for broken, why := range s.Broken { // a directory is copied whole or not at all
		if path != "" && strings.HasPrefix(broken+"/", path+"/") {
			err = errors.New(why)
		}
	}
	if err != nil {
		return module.Source{}, sourceError{err}
	}
	if file := s.Files[path]; file.Inline || file.Fetch || file.Listed || s.Encrypted[path] != nil {
		return file.Source, nil
	}
	return module.Source{}, sourceError{notSentError(path)}
}

func (s sources) Below(dir module.Source) []module.Source {
	var below []module.Source
	for _, path := range slices.Sorted(maps.Keys(s.Files)) {
		if strings.HasPrefix(path, dir.Path+"/") {
			below = append(below, s.Files[path].Source)
		}
	}
	return below
}

func (s sources) Read(ctx context.Context, file module.Source) ([]byte, error) {
	if s.Files[file.Path].Fetch {
		return s.Ask(ctx, wire.AskFile, []byte(file.Path))
	}
	return s.scope.Files.Read(file.Path)
}

func (s sources) ReadLink(_ context.Context, file module.Source) (string, error) {
	return file.Link, nil
}

func (s sources) ReadEncrypted(_ context.Context, file module.Source) ([]byte, error) {
	if s.Encrypted[file.Path] == nil {
		return nil, errors.New(`the parameter "decrypt" must be known before the run`)
	}
	return s.Encrypted[file.Path], nil
}

func (s sources) Render(file module.Source, o jinja.Options) (string, error) {
	vars := value.Set(value.Map(), "template_uid", value.Text(file.Owner))
	value.Set(vars, "template_mtime", value.Typed(&yaml.Node{Kind: yaml.ScalarNode, Value: file.Modified}, nil))
	args, err := s.task.Arguments(s.scope)
	if err != nil {
		return "", err
	}
	value.Set(value.Set(vars, "template_destpath", value.Get(args, "dest")), "template_path", value.Get(args, "src"))
	text, err := s.scope.With(vars).File(file.Path, o)
	if err != nil {
		return "", sourceError{err}
	}
	return text, nil
}

// sourceError is a fault in a file of the controller. It fails the task whatever failed_when says, as in Ansible.
type sourceError struct{ error }

func (e sourceError) Unwrap() error { return e.error }
