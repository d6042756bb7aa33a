// Package reconnection finds out whether the members could connect to each other anew. Replication that runs proves
// nothing: its connections were checked only when they were made, and a restart or a change of leader ends them.
package reconnection

import (
	"context"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/internal/status/memberlogin"
	"github.com/pgrun/pgrun/runner"
)

// check returns why replication between this host and the servers would not resume. The servers may include this host.
// One that does not respond is no finding: the health gate judges that.
type check func(ctx context.Context, o *runner.Observer, servers []runner.Peer) []runner.Finding

func listChecks() []check { return []check{findRejectedCertificates, memberlogin.FindLockouts} }

// Require is the gate of all planned work that ends replication connections. It refuses unless they could be made
// again. reload is the time in which Patroni loads the files that a run has just repaired.
//
// Bounded: by reload.
func Require(ctx context.Context, o *runner.Observer, servers []runner.Peer, reload time.Duration) error {
	return poll.Retry(ctx, modules.Pause, time.Second, reload, func() (bool, error) {
		var findings []runner.Finding
		for _, find := range listChecks() {
			findings = append(findings, find(ctx, o, servers)...)
		}
		mayPass := slices.ContainsFunc(findings, func(f runner.Finding) bool { return f.Settles > 0 })
		isLasting := slices.ContainsFunc(findings, func(f runner.Finding) bool { return f.Settles == 0 })
		return mayPass && !isLasting, health.RefuseFindings(findings)
	})
}
