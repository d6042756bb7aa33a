package service

import (
	"context"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journal"
	"github.com/pgrun/pgrun/runner"
)

// other returns "" when the version that runs is the installed one.
func (s Service) other(ctx context.Context, r modules.Reader) (string, error) {
	running, installed, err := s.Versions(ctx, r)
	if err != nil || running == installed {
		return "", err
	}
	return running + " runs, " + installed + " is installed", nil
}

// RunInstalled reloads a service that runs another version than is installed: the
// reloaded process is the new program, and no connection is lost.
func (s Service) RunInstalled(ctx context.Context, t *runner.Target) error {
	var other string
	known, err := t.Known(ctx, "running version", func(ctx context.Context) (err error) {
		other, err = s.other(ctx, t.Reader)
		return err
	})
	if !known {
		return err
	}
	return t.Ensure(ctx, modules.Func{
		Name: "run the installed version",
		Find: func(context.Context, modules.Reader) (*modules.Change, error) {
			if other == "" {
				return nil, nil
			}
			return &modules.Change{Summary: other, Apply: func(ctx context.Context, h modules.Host) error {
				return h.Job(ctx, s.Unit.Name, "reload")
			}}, nil
		},
	}, modules.Until{Name: "the installed version runs", Met: s.other, Failed: journal.CrashLoop(s.Unit.Name)})
}
