package failover

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/hostcmd/failover/rules"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
)

// A leader that wakes from a freeze may find the leader key missing, and its Patroni then takes the key from its stale
// cache. No promotion takes place, so no proof runs. Two things stop that leader: its watch, and the check of each
// reload. Safety rests on the latter, since only a reload lets it commit without its voters, or gives it a replica.

// isSuperseded reports whether this member's data is that of a primary which a promotion has replaced.
func (m *member) isSuperseded(ctx context.Context, c *cluster) (bool, error) {
	if c.Term.Leader == "" || c.Term.Leader == m.Name || !c.settings.isAutomatic() {
		return false, nil
	}
	timeline, err := m.readPrimaryTimeline(ctx)
	if timeline == 0 || !c.Term.Supersedes(m.Name, timeline) {
		return false, err
	}
	isInProcedure, err := m.isInProcedure(ctx)
	return err == nil && !isInProcedure, err
}

// fence stops this member's primary at once, and returns the leader key if the member has taken it.
func (m *member) fence(ctx context.Context, c *cluster) error {
	m.logf("stopping PostgreSQL: the promotion of %s has ended its timeline", c.Term.Leader)
	// With this file, Patroni does not restart the server as a primary.
	errs := []error{os.WriteFile(m.standbySignal(), nil, 0o600)}
	if pid := m.findPostmaster(); pid != 0 {
		errs = append(errs, syscall.Kill(pid, syscall.SIGQUIT))
	}
	if c.holder == m.Name {
		_, err := m.handOver(ctx, c, c.Term.Leader, handover{Reason: ReasonSuperseded})
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// adopt records a promotion that pre_promote has not seen, such as the bootstrap, a restore or one before this release.
func (m *member) adopt(ctx context.Context, c *cluster) error {
	if c.holder != m.Name || c.Term.Leader == m.Name || !isPrimaryRole(c.members[m.Name].Role) {
		return nil
	}
	timeline, err := m.readPrimaryTimeline(ctx)
	if timeline == 0 || c.Term.Supersedes(m.Name, timeline) {
		return err
	}
	term := rules.Term{Leader: m.Name, Ended: timeline - 1, Fenced: timeline - 1, Proved: c.Term.Proved}
	_, err = m.write(ctx, c, api.KeyValue{Key: m.key(termKey), Value: marshal(term)})
	return err
}

// The exit codes of may-reload. Any other one lets the reload go on, so that a damaged binary stops no cluster.
const (
	exitRefused   = 3
	exitUndecided = 4
)

// pg_file_settings reads the files without applying them.
const changesReplication = `SELECT EXISTS (SELECT FROM pg_catalog.pg_settings s
  WHERE name OPERATOR(pg_catalog.=) ANY ('{synchronous_standby_names,primary_conninfo}')
    AND setting OPERATOR(pg_catalog.<>) coalesce((SELECT setting FROM pg_catalog.pg_file_settings f
      WHERE f.name OPERATOR(pg_catalog.=) s.name ORDER BY seqno DESC LIMIT 1), ''))`

// checkReload returns the exit code of may-reload. It allows what leaves replication alone, whatever etcd says:
// renewing expired certificates must not need etcd.
func (m *member) checkReload(ctx context.Context, timeout time.Duration) (int, error) {
	for end := time.Now().Add(timeout); ; {
		code, err := m.judgeReload(ctx)
		if code == 0 || m.keepsReplication(ctx) {
			return 0, nil
		}
		if code == exitRefused {
			return code, err
		}
		if time.Now().After(end) || modules.Pause(ctx, 250*time.Millisecond) != nil {
			return exitUndecided, fmt.Errorf("pgrun: the reload of PostgreSQL is postponed: %w", err)
		}
	}
}

func (m *member) keepsReplication(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	row, err := m.queryLocal(ctx, changesReplication)
	return err == nil && row[0] == "f"
}

func (m *member) judgeReload(ctx context.Context) (int, error) {
	c, err := m.readCluster(ctx)
	if err != nil {
		return exitUndecided, err
	}
	if !c.settings.isAutomatic() {
		return 0, nil
	}
	switch isSuperseded, err := m.isSuperseded(ctx, c); {
	case err != nil:
		return exitUndecided, err
	case isSuperseded:
		return exitRefused, m.fence(ctx, c)
	case m.hasStandbySignal() && c.holder == m.Name:
		if err := m.dropUpstream(c); err != nil {
			return exitUndecided, err
		}
	case m.hasStandbySignal():
		if !m.mayFollow(c) {
			return exitRefused, errors.New("pgrun: not reloading: primary_conninfo names a member that is not the leader")
		}
	case c.Term.Leader == m.Name && c.TrustedSync().Leader != c.Sync.Leader:
		// A candidate has emptied /sync, and was not promoted. Patroni now drops the voters without recording that.
		if isWritten, err := m.write(ctx, c, m.appendSync(nil, c.TrustedSync())...); !isWritten {
			return exitUndecided, errors.Join(errors.New("/sync is not yet written"), err)
		}
	}
	return 0, nil
}

// mayFollow reports whether this replica may stream from the server in the configuration that is about to be loaded.
// Its Patroni may have chosen that server from a stale cache, after a proof has counted the replica.
func (m *member) mayFollow(c *cluster) bool {
	_, conninfo, _ := m.cutConninfo()
	if conninfo == "" {
		return true
	}
	return slices.ContainsFunc([]string{c.holder, m.Tags.ReplicateFrom}, func(name string) bool {
		key := c.members[name]
		return namesServer(conninfo, key.address()) && (!isPrimaryRole(key.Role) || !c.Term.Supersedes(name, key.Timeline))
	})
}

// dropUpstream keeps a candidate from streaming from any server but the last leader. Its reload cannot be refused,
// since that also sets the replicas which are to confirm its commits.
func (m *member) dropUpstream(c *cluster) error {
	before, conninfo, after := m.cutConninfo()
	if conninfo == "" || namesServer(conninfo, c.members[c.LastLeader()].address()) {
		return nil
	}
	info, err := os.Stat(m.serverConfig())
	if err != nil {
		return err
	}
	return atomicfile.Write(m.serverConfig(), []byte(before+"\n"+after), info)
}

func (m *member) serverConfig() string { return m.PostgreSQL.DataDir + "/postgresql.conf" }

// cutConninfo returns the value of primary_conninfo that Patroni has written, and the text around its line.
func (m *member) cutConninfo() (before, conninfo, after string) {
	text, _ := os.ReadFile(m.serverConfig()) // the reload would fail too
	before, rest, _ := strings.Cut(string(text), "\nprimary_conninfo = '")
	conninfo, after, _ = strings.Cut(rest, "'\n")
	return before, conninfo, after
}
