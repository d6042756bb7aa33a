package service

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// RefuseForeign leaves a package's configuration alone that is neither pgrun's nor as the
// package installed it: somebody's service stands on it. ours is the text that pgrun
// writes; its first line says so.
func RefuseForeign(ctx context.Context, o *runner.Observer, name, path, ours string) error {
	text, err := o.ReadFile(ctx, path, modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	mark, _, _ := strings.Cut(ours, "\n")
	if strings.HasPrefix(string(text), mark+"\n") {
		return nil
	}
	pristine, err := apt.Pristine(ctx, o, name, path)
	if err != nil || pristine {
		return err
	}
	return runner.Refusing("%s on %s was written by somebody else, and pgrun would replace all of it", path, o.Host.Name).
		Next("if nothing there is needed any more, move it away (mv %s %s.before) and run again", path, path).
		Next("or choose another host")
}
