package footprint

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/deletion"
)

// SelectPaths returns the paths that exist. An empty directory does not count: it may be a mount point.
func SelectPaths(ctx context.Context, r modules.Reader, paths []string) (present []string, _ error) {
	for _, name := range paths {
		stat, err := modules.Lookup(ctx, r, name)
		if err != nil {
			return nil, err
		}
		if stat == nil || slices.Contains(present, name) {
			continue
		}
		if stat.Mode.IsDir() {
			content, err := ListPrefixed(ctx, r, name, "")
			if err != nil {
				return nil, err
			}
			if len(content) == 0 {
				continue
			}
		}
		present = append(present, name)
	}
	return present, nil
}

// Delete returns a step that deletes files, and directories with their content. It follows no link.
func Delete(step string, paths ...string) modules.Module {
	return modules.Func{Name: step, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		present, err := SelectPaths(ctx, r, paths)
		if len(present) == 0 {
			return nil, err
		}
		apply := func(ctx context.Context, h modules.Host) error {
			for _, name := range present {
				if err := deletePath(ctx, h, name); err != nil {
					return err
				}
			}
			return nil
		}
		return &modules.Change{Summary: "as listed", Deadline: gauge.Deadline, Apply: apply,
			Label: modules.Verb("delete").Of(strings.TrimPrefix(step, "delete "))}, nil
	}}
}

func deletePath(ctx context.Context, h modules.Host, name string) error {
	stat, err := modules.Lookup(ctx, h, name)
	if stat == nil {
		return err
	}
	if !stat.Mode.IsDir() {
		return h.Remove(ctx, name)
	}
	content, err := ListPrefixed(ctx, h, name, "")
	if err != nil {
		return err
	}
	if err := (deletion.Job{User: stat.Owner, SparesMounts: true}).Delete(ctx, h, content...); err != nil {
		return modules.Hint(err, "unmount or delete what is left in %s, and run this again", name)
	}
	_ = h.Remove(ctx, name) // a mount point stays, empty
	return nil
}
