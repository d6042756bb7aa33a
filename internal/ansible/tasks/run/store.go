package run

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/runner/wire"
)

// store is the part of the controller's files and environment that was sent to the host.
type store struct{ *tasks.Supplies }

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
	return fmt.Errorf("%s was not sent to this host: when a file name is computed on the host, pgrun sends only the "+
		"files under files/, templates/, tasks/ or vars/, and the files that match the literal part of the name", path)
}

func (s store) Glob(pattern string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.Files)), func(path string) bool {
		matches, _ := filepath.Match(pattern, path) // a malformed pattern matches nothing
		return !matches || s.Files[path].Mode.IsDir()
	})
}

func (s store) Getenv(name string) (string, bool) {
	text, set := s.Env[name]
	return text, set
}

// sources implements module.Sources.
type sources struct {
	*play
	scope *variables.Scope
}

func (s sources) Find(name string) (module.Source, error) {
	path, err := s.scope.Files.Find(s.scope.Files.Folder, name)
	if why := s.Broken[path]; why != "" {
		err = errors.New(why)
	}
	return s.Files[path].Source, err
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

func (s sources) Render(file module.Source, o jinja.Options) (string, error) {
	return s.scope.File(file.Path, o)
}
