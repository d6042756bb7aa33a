package failover

import (
	"context"
	"os"
	"strings"

	"github.com/pgrun/pgrun/internal/hostcmd/failover/rules"
	"github.com/pgrun/pgrun/modules"
)

// withdrawVoters empties /sync if this leader's commits do not wait for the replicas that it names, since a failover
// would trust them. Patroni then chooses its synchronous replicas anew.
//
// Patroni 3.0 leaves that state when it starts beside a running primary: it writes postgresql.conf without
// synchronous_standby_names, and sets that again only when its choice differs from /sync. Otherwise every Patroni names
// a replica in the file before it does in /sync, and removes it from /sync first, which makes this write fail.
func (w *watch) withdrawVoters(ctx context.Context, c *cluster) error {
	if c.settings.Mode == "quorum" || c.Sync.Leader != w.Name || len(c.Sync.Voters) == 0 || !w.commitsWithoutVoters() {
		return nil
	}
	// Patroni may just have been writing the file.
	if err := modules.Pause(ctx, busyInterval); err != nil || !w.commitsWithoutVoters() {
		return err
	}
	isWritten, err := w.write(ctx, c, w.appendSync(nil, rules.Sync{Leader: w.Name})...)
	if isWritten {
		w.logf("synchronous_standby_names no longer names %s: Patroni has to choose the synchronous replicas again",
			strings.Join(c.Sync.Voters, ", "))
	}
	w.wakeIf(ctx, isWritten)
	return err
}

// commitsWithoutVoters reports whether a primary runs whose configuration names no replica. With strict mode's "*", any
// replica can confirm a commit.
func (m *member) commitsWithoutVoters() bool {
	text, err := os.ReadFile(m.serverConfig())
	_, names, isSet := strings.Cut(string(text), "\nsynchronous_standby_names = '")
	namesNone := !isSet || strings.HasPrefix(names, "'") || strings.HasPrefix(names, "*'")
	return err == nil && namesNone && !m.hasStandbySignal() && m.findPostmaster() != 0
}
