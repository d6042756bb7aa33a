package patroni

import (
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// replaceHalfRewound replaces the data of a former leader whose disk was full, if
// pg_rewind ran out of space while it wrote. Such data never becomes consistent, and
// pg_rewind cannot repair it. Nothing is lost: what only this host had was to be
// removed by pg_rewind.
func (r *Role) replaceHalfRewound(t *runner.Target) modules.Module {
	return modules.Func{Name: "data that pg_rewind left half written", Find: func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		n, err := rest.Of(t.Host).Node(ctx, reader)
		if err != nil || n.TakesWrites() || !slices.Contains([]string{"starting", "start failed", "stopped", "crashed"}, n.State) {
			return nil, nil // the wait for this member reports an error
		}
		if half, err := halfRewound(ctx, reader, server(t.Observer).Data); err != nil || !half {
			return nil, err
		}
		if err := r.reinitable(ctx, t.Observer); err != nil {
			return nil, err
		}
		change, err := r.copyFromLeader(t).Check(ctx, reader)
		if err == nil {
			change.Summary = "it ran out of space, so the data is copied from the leader"
		}
		return change, err
	}}
}

// rewindOrCopy matches the lines of Patroni's journal that tell what became of the
// data.
const rewindOrCopy = `pg_rewind: (error: could not write file|Done!)|replica has been created using`

// noSpace matches the line that tells of half a rewind. Until pg_rewind writes, the data
// is as it was.
var noSpace = regexp.MustCompile(`^pg_rewind: error: could not write file .*: No space left on device`)

// halfRewound reports whether the last rewind of this data ran out of space. Whatever replaces the
// data makes the file PG_VERSION anew, and pg_rewind leaves it alone: what the journal tells from
// before that is about other data.
func halfRewound(ctx context.Context, r modules.Reader, data string) (bool, error) {
	version, err := modules.Lookup(ctx, r, path.Join(data, "PG_VERSION"))
	if err != nil || version == nil {
		return false, err
	}
	// Without --reverse, systemd before 252 looks for the text only in the last line.
	last, err := r.Query(ctx, modules.Command{Argv: []string{
		"journalctl", "--no-pager", "--quiet", "--output=cat", "--unit=" + conf.Unit, fmt.Sprintf("--since=@%d", version.Changed.Unix()),
		"--reverse", "--lines=1", "--grep=" + rewindOrCopy,
	}})
	return err == nil && noSpace.Match(last.Stdout), nil // it is an error that nothing matches
}
