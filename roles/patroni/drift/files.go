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

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
)

// findObsolete returns the settings that Patroni wrote here and that nothing asks
// for any more. Patroni removes them from postgresql.conf in its next loop. Until
// then they look as if somebody had added them.
func (a Asked) findObsolete(ctx context.Context, reader modules.Reader, x observed) ([]string, error) {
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

// lastRead returns the settings that Patroni last read from etcd. Patroni keeps
// them in a file of its own, which it writes after postgresql.conf.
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
		return nil, nil // Patroni does not read it either
	}
	return cached, nil
}

// patroniFile is the postgresql.conf that Patroni writes.
func (x observed) patroniFile() string { return path.Join(x.Server.Data, "postgresql.conf") }

// isWrittenByPatroni reports whether a setting is in that file.
func (x observed) isWrittenByPatroni(name string) bool {
	return slices.ContainsFunc(x.Entries, func(e postgres.Entry) bool {
		return e.File == x.patroniFile() && strings.EqualFold(e.Name, name)
	})
}

// keepNewer keeps in Newer the files that changed after the server last loaded them.
// The time of the inode's change counts, which nobody can set. It is compared in
// fractions of a second, since Patroni has a file loaded as soon as it is written.
func (x *observed) keepNewer(ctx context.Context, reader modules.Reader) error {
	if len(x.Newer) == 0 {
		return nil
	}
	result, err := reader.Query(ctx, modules.Command{Argv: append([]string{"stat", "--dereference", "--format", "%.6Z %n", "--"}, x.Newer...)})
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

// unloaded names the newer files. Such a file may not be what runs: somebody may have
// had another one loaded and then put this one back. A file with unmanaged settings
// is not loaded for its own sake: they may be meant for later.
func (x observed) unloaded() []string {
	settings := x.unmanaged()
	var list []string
	for _, file := range x.Newer {
		if !slices.ContainsFunc(settings, func(s unmanagedSetting) bool { return s.file == file }) {
			list = append(list, path.Base(file)+" was changed after PostgreSQL last loaded it")
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// rewriteMark is a setting without a meaning: PostgreSQL accepts any name with a
// dot.
const rewriteMark = "pgrun.rewrite"

// rewrite has Patroni write its postgresql.conf without the lines of others. A
// reload is not enough for that, only a change of Patroni's own settings. So
// Patroni gets one more setting for a moment. pgrun does not edit the file itself:
// that could bring back an old synchronous_standby_names or primary_conninfo, and
// Patroni would not notice.
func (x observed) rewrite(ctx context.Context, h modules.Host) error {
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
		err = x.marked(ctx, h, value)
	}
	if back := write(before); back != nil {
		return errors.Join(err, back)
	}
	return errors.Join(err, load(ctx, h))
}

// marked waits until the file has the mark: then it has only what Patroni wrote.
func (x observed) marked(ctx context.Context, h modules.Host, value string) error {
	return modules.Wait(ctx, h, modules.Until{Name: "Patroni has written postgresql.conf", Deadline: x.actsWithin(),
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			now, err := x.Server.Live(ctx, reader)
			if err != nil {
				return "", err
			}
			if e, ok := now.Entry(rewriteMark); !ok || e.Text != value {
				return "Patroni has not written postgresql.conf", nil
			}
			return "", nil
		}})
}

// actsWithin is how long Patroni may take to act on a reload: it looks once in
// each loop.
func (x observed) actsWithin() time.Duration { return rest.LoopWait(x.shared)*2 + 20*time.Second }

// load has Patroni load its configuration as it is now, and records that it has.
func load(ctx context.Context, h modules.Host) error {
	change, err := conf.Service().Check(ctx, h)
	if err != nil || change == nil {
		return err
	}
	return change.Apply(ctx, h)
}
