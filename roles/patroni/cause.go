package patroni

import (
	"context"
	"errors"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// explain adds why this member does not run or stream. All members see that; only this one has the logs.
func explain(ctx context.Context, o *runner.Observer, node rest.Node, snapshot rest.Snapshot, status *runner.Status) {
	cluster := snapshot.Clusters[o.Host.Name]
	member, known := cluster.Member(o.Host.Name)
	var said []string
	var cause error
	switch {
	case !node.Up():
		cause = ownMember(o.View).WhyDown(ctx, o, node)
	case known && !node.TakesWrites() && !member.Streams(snapshot.Senders()):
		said, cause = ownMember(o.View).WhyNoStream(ctx, o)
	default:
		return
	}
	switch {
	case cause != nil:
		status.Causes = append(status.Causes, causes(cause)...)
	case len(said) > 0:
		status.Faults = append(status.Faults,
			"PostgreSQL of "+o.Host.Name+" has just said: "+strings.Join(said, "; ")+": if this lasts, remove the cause")
	case cluster.Leader() != "":
		status.Faults = append(status.Faults,
			o.Host.Name+" has logged no lasting failure: wait, or look at `journalctl -u patroni` and the server's log there")
	}
}

// causes returns an error, if there is one, with its advice.
func causes(err error) []string {
	if err == nil {
		return nil
	}
	if hint := (*modules.HintError)(nil); errors.As(err, &hint) {
		return []string{err.Error() + ": " + hint.Hint}
	}
	return []string{err.Error()}
}
