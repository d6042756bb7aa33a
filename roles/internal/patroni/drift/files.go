package drift

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/postgres/pgserver"
)

// findObsolete returns the settings that Patroni wrote on this member but that are no longer wanted. Patroni removes
// them from postgresql.conf in its next HA loop; until then they look like manual additions.
func (a Asked) findObsolete(ctx context.Context, reader modules.Reader, x memberState) ([]string, error) {
	names := slices.Clone(a.Before)
	cached, err := lastRead(ctx, reader, x.Server.Data)
	if err != nil {
		return nil, err
	}
	for name := range rest.Parameters(cached) {
		names = append(names, strings.ToLower(name))
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		_, wanted := x.wanted[name]
		return wanted || slices.Contains(alwaysWritten(), name)
	}), nil
}

// lastRead returns the settings that Patroni last read from etcd. Patroni caches them in a file that it writes after
// postgresql.conf.
func lastRead(ctx context.Context, r modules.Reader, data string) (map[string]any, error) {
	content, err := r.ReadFile(ctx, path.Join(data, "patroni.dynamic.json"), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var cached map[string]any
	if json.Unmarshal(content, &cached) != nil {
		return nil, nil // Patroni ignores an invalid file too
	}
	return cached, nil
}

// patroniFile returns the path of the postgresql.conf that Patroni writes.
func (x memberState) patroniFile() string { return path.Join(x.Server.Data, "postgresql.conf") }

// isWrittenByPatroni reports whether a setting is in Patroni's postgresql.conf.
func (x memberState) isWrittenByPatroni(name string) bool {
	return slices.ContainsFunc(x.Entries, func(e pgserver.Entry) bool {
		return e.File == x.patroniFile() && strings.EqualFold(e.Name, name)
	})
}

// keepNewer filters x.Newer, keeping only the files that changed after the server last loaded them. It uses ctime,
// which cannot be set by hand. The comparison has sub-second precision, since Patroni reloads a file right after
// writing it.
func (x *memberState) keepNewer(ctx context.Context, reader modules.Reader) error {
	if len(x.Newer) == 0 {
		return nil
	}
	result, err := reader.Query(ctx, modules.Command{Argv: append([]string{"stat", "--dereference", "--format",
		"%.6Z %n", "--"}, x.Newer...)})
	if err != nil {
		return err
	}
	x.Newer = nil
	for line := range strings.Lines(string(result.Stdout)) {
		at, file, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		if changed, err := strconv.ParseFloat(at, 64); err == nil && changed > x.Loaded {
			x.Newer = append(x.Newer, file)
		}
	}
	return nil
}

// unloadedFiles returns a message for each configuration file that changed after PostgreSQL last loaded it.
func (x memberState) unloadedFiles() []string {
	// Even a correct file can differ from what is running: someone may have loaded an edit and then undone it.
	settings := x.findUnmanaged()
	var list []string
	for _, file := range x.Newer {
		// Skip files with unmanaged settings: a reload would activate settings that may be meant for later.
		if !slices.ContainsFunc(settings, func(s unmanagedSetting) bool { return s.file == file }) {
			list = append(list, path.Base(file)+" was changed after PostgreSQL last loaded it")
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// rewriteMark is a dummy setting. PostgreSQL accepts any name with a dot.
const rewriteMark = "pgrun.rewrite"

// forceRewrite makes Patroni rewrite postgresql.conf, which drops any manually added lines.
func (x memberState) forceRewrite(ctx context.Context, h modules.Host) error {
	// Patroni rewrites the file only when its own settings change, so add a dummy setting temporarily. Editing the file
	// directly could restore an old synchronous_standby_names or primary_conninfo without Patroni noticing.
	before, err := h.ReadFile(ctx, conf.Path, 0)
	if err != nil {
		return err
	}
	value := strconv.FormatInt(time.Now().UnixNano(), 10)
	marked, err := conf.Set(before, map[string]any{rewriteMark: value}, "postgresql", "parameters")
	if err != nil {
		return err
	}
	write := func(text []byte) error {
		return h.WriteFile(ctx, modules.Content{Path: conf.Path, Data: text, Attributes: conf.File(text).Attributes})
	}
	if err := write(marked); err != nil {
		return err
	}
	err = h.Job(ctx, conf.Unit, "reload")
	if err == nil {
		err = x.awaitMark(ctx, h, value)
	}
	if back := write(before); back != nil {
		return errors.Join(err, back)
	}
	return errors.Join(err, reloadPatroni(ctx, h))
}

// awaitMark waits until postgresql.conf contains rewriteMark, which shows that Patroni has rewritten it.
//
// Bounded: a reload takes one HA loop.
func (x memberState) awaitMark(ctx context.Context, h modules.Host, value string) error {
	return modules.Wait(ctx, h, modules.Until{Name: "Patroni has written postgresql.conf", Deadline: x.reloadTimeout(),
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			now, err := pgserver.ReadLive(ctx, reader, x.Server)
			if err != nil {
				return "", err
			}
			if e, ok := now.Entry(rewriteMark); !ok || e.Text != value {
				return "Patroni has not written postgresql.conf", nil
			}
			return "", nil
		}})
}

// reloadTimeout returns how long Patroni may take to act on a reload request. Patroni handles such requests once per HA
// loop.
func (x memberState) reloadTimeout() time.Duration { return rest.LoopWait(x.shared)*2 + 20*time.Second }

// reloadPatroni makes Patroni load its current configuration, and records the reload.
func reloadPatroni(ctx context.Context, h modules.Host) error {
	change, err := conf.Service().Check(ctx, h)
	if err != nil || change == nil {
		return err
	}
	return change.Apply(ctx, h)
}
