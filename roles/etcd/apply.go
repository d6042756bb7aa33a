package etcd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/host/datadir"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	section "github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/etcd/founding"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

func (m *member) apply(ctx context.Context, t *runner.Target) error {
	if err := m.installPackages(ctx, t); err != nil {
		return err
	}
	if err := m.refuseOtherCluster(ctx, t); err != nil {
		return err
	}
	if err := m.prepareHost(ctx, t); err != nil {
		return err
	}
	return m.start(ctx, t)
}

// start starts a member whose host is prepared.
func (m *member) start(ctx context.Context, t *runner.Target) error {
	data, err := m.confirmData(ctx, t)
	if err != nil {
		return err
	}
	if data {
		return m.resumeWithData(ctx, t)
	}
	decision, err := m.decideStart(ctx, t)
	if err != nil {
		return err
	}
	initial := bootstrap{Cluster: decision.InitialCluster, State: stateNew}
	switch decision.Verdict {
	case founding.Replace:
		t.Skip(ctx, "start etcd", decision.Why+": the action replace adds it to the cluster")
		return m.awaitPredecessor(ctx, t)
	case founding.Join:
		initial.State = stateExisting
	}
	if err := m.startWithoutData(ctx, t, initial); err != nil {
		return err
	}
	return m.awaitQuorum(ctx, t)
}

// installPackages installs etcd and checks the installed version.
func (m *member) installPackages(ctx context.Context, t *runner.Target) error {
	// The version is not always known before the installation, because apt may have no package lists yet.
	if err := m.checkHost(ctx, t.Observer); err != nil {
		return err
	}
	if err := t.Ensure(ctx, aptPackages()); err != nil {
		return err
	}
	return refuseOldVersion(ctx, t.Observer)
}

// checkHost fails if the host has no supported etcd version or no usable data directory.
func (m *member) checkHost(ctx context.Context, o *runner.Observer) error {
	if err := refuseOldVersion(ctx, o); err != nil {
		return err
	}
	return m.checkDataDir(ctx, o)
}

// checkDataDir fails if the data directory's disk is not mounted, or if another user owns the directory.
func (m *member) checkDataDir(ctx context.Context, r modules.Reader) error {
	switch why, err := datadir.Unmounted(ctx, r, m.data); {
	case err != nil:
		return err
	case why != "":
		return runner.Refusing("%s", why)
	}
	return m.refuseForeignDir(ctx, r)
}

// prepareHost creates the directories and certificates. etcd needs them to start, and pgrun needs the certificates to
// query the other members.
func (m *member) prepareHost(ctx context.Context, t *runner.Target) error {
	if err := m.checkDataDir(ctx, t); err != nil {
		return err
	}
	if err := m.prepareDirs(ctx, t); err != nil {
		return err
	}
	if err := ensureAbruptStop(ctx, t); err != nil {
		return err
	}
	return pki.Ensure(ctx, t, Name)
}

func (m *member) prepareDirs(ctx context.Context, t *runner.Target) error {
	own := modules.Attributes{Owner: "etcd", Group: "etcd", Mode: 0o700}
	dirs := []modules.Module{
		modules.Directory{Path: "/etc/etcd", Attributes: modules.Root(0o755)},
		modules.Directory{Path: dropInDir, Attributes: modules.Root(0o755)},
		modules.Directory{Path: founding.RecordFolder, Attributes: modules.Root(0o755)},
		modules.Directory{Path: runDir, Attributes: modules.Root(0o755)},
	}
	if m.DataDir == "" {
		dirs = append(dirs, modules.Directory{Path: "/var/lib/etcd", Attributes: own})
	}
	return t.Ensure(ctx, append(dirs, modules.Directory{Path: m.data, Attributes: own})...)
}

func (m *member) refuseForeignDir(ctx context.Context, r modules.Reader) error {
	data, err := m.hasData(ctx, r)
	if err != nil || data {
		return err
	}
	owner, err := datadir.SomebodyElses(ctx, r, m.data, "etcd", "member")
	if err != nil || owner == "" {
		return err
	}
	return runner.Refusing("%s on %s belongs to %s and is not empty", m.data, m.me.Name, owner).
		Because("pgrun does not use such a directory for etcd").
		Next("set etcd.data_dir to a directory that holds nothing else")
}

func (m *member) decideStart(ctx context.Context, t *runner.Target) (founding.Decision, error) {
	if missing := section.Missing(t.View); missing != "" { // repeated here for playbooks that skip the checks
		return founding.Decision{}, runner.Refusing("refused to bootstrap etcd").Because("%s", missing)
	}
	record, err := founding.ReadRecord(ctx, t, t.Cluster)
	if err != nil {
		return founding.Decision{}, err
	}
	databases, err := m.findDatabases(ctx, t)
	if err != nil {
		return founding.Decision{}, err
	}
	return founding.Discover(ctx, t, founding.Question{
		Me: m.me, Members: m.members, Without: m.BootstrapWithout, Failed: t.Failed, Databases: databases,
		Record: record.ClusterID, RecordPath: founding.RecordPath(t.Cluster),
	})
}

// resumeWithData starts a member that has data, without touching the data.
func (m *member) resumeWithData(ctx context.Context, t *runner.Target) error {
	if err := m.refuseWrongData(ctx, t.Observer); err != nil {
		return err
	}
	initial, err := m.originalBootstrap(ctx, t)
	if err != nil {
		return err
	}
	plain, err := m.readPlainPorts(ctx, t)
	if err != nil {
		return err
	}
	if err := ensureMoveDropIn(ctx, t, plain); err != nil {
		return err
	}
	s := m.serviceSpec()
	err = t.Ensure(ctx, m.removeStartPermit(), m.configFile(initial, plain),
		s.DropInFile(t.Observer),
		s.Running())
	if err != nil {
		return err
	}
	if err := m.loadRenewedCA(ctx, t); err != nil {
		return err
	}
	return m.awaitQuorum(ctx, t)
}

// startWithoutData permits etcd to start without data, and withdraws the permission once etcd has written its data.
// Otherwise a member that later loses its data would start as a new member.
//
// Bounded: etcd holds a few keys, whatever the size of the database.
func (m *member) startWithoutData(ctx context.Context, t *runner.Target, initial bootstrap) error {
	s, plain := m.serviceSpec(), plainPorts{forClients: pki.IsMoving(ctx, t, t.View)}
	if err := ensureMoveDropIn(ctx, t, plain); err != nil {
		return err
	}
	return t.Ensure(ctx,
		modules.File{Path: m.startPermitPath(), Content: startText, Attributes: modules.Root(0o644), IsMarker: true},
		m.configFile(initial, plain),
		s.DropInFile(t.Observer),
		s.Running(),
		modules.Until{Name: "etcd has created its data", Met: m.explainNoData, Failed: journald.CrashLoop(m.me.Name, unit)},
		m.removeStartPermit(),
	)
}

func (m *member) removeStartPermit() modules.File {
	return modules.File{Path: m.startPermitPath(), Absent: true, IsMarker: true}
}

func (m *member) explainNoData(ctx context.Context, r modules.Reader) (string, error) {
	data, err := m.hasData(ctx, r)
	if err != nil || data {
		return "", err
	}
	u, err := r.Unit(ctx, unit)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s is %s (%s) and has no data in %s: check whether another drop-in overrides %s", unit,
		u.ActiveState, u.SubState, m.data, dropIn), nil
}

// confirmData reports whether the member has data. If etcd is still permitted to start without data, confirmData stops
// etcd first, so that no data can appear after the check.
func (m *member) confirmData(ctx context.Context, t *runner.Target) (data bool, err error) {
	if data, err = m.hasData(ctx, t); err != nil || data {
		return data, err
	}
	_, err = t.Lstat(ctx, m.startPermitPath())
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return false, m.refuseOtherData(ctx, t)
	case err != nil:
		return false, err
	}
	// An earlier run permitted etcd to start without data and was then interrupted. Stop etcd, so that it cannot create
	// data while this host announces to the others that it has none.
	err = t.Ensure(ctx, m.removeStartPermit(), modules.Service{Name: unit, Stopped: true})
	if err != nil {
		return false, err
	}
	return m.hasData(ctx, t)
}

func (m *member) refuseOtherData(ctx context.Context, t *runner.Target) error {
	u, err := t.Unit(ctx, unit)
	if err != nil {
		return err
	}
	if !isRunning(u) {
		return nil
	}
	return runner.Refusing("etcd runs on %s, but not with the data in %s", m.me.Name, m.data).
		Because("pgrun did not set up this etcd, or its data was removed while it ran").
		Next("if that etcd is not needed, run `sudo systemctl disable --now etcd` on %s", m.me.Name).
		Next("then run pgrun again, which re-adds the member").
		Next("or set etcd.data_dir to where its data is")
}

var errNoQuorum = errors.New("etcd has no quorum")

// awaitQuorum waits until the member has a quorum, then records the cluster's ID.
func (m *member) awaitQuorum(ctx context.Context, t *runner.Target) error {
	quorum := m.untilServing("etcd has a quorum", t.Patience)
	quorum.Failed = t.EndOnCause(func(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
		causes, err := m.findCauses(ctx, o, errNoQuorum)
		status.AddFindings(causes...)
		return status, err
	})
	if err := t.Ensure(ctx, quorum); err != nil {
		return err
	}
	if err := m.recordCluster(ctx, t); err != nil {
		return err
	}
	if err := m.removeTerminated(ctx, t); err != nil {
		return err
	}
	return m.refuseExtraMembersOnceKnown(ctx, t)
}

// describeNoQuorum returns this member's state if it has no quorum, and "" if it has one.
func (m *member) describeNoQuorum(ctx context.Context, r modules.Reader) (string, error) {
	etcd := m.localClient(r.Get)
	etcd.Deadline = api.ShortDeadline
	why := etcd.Health(ctx)
	if why == nil {
		return "", nil
	}
	u, err := r.Unit(ctx, unit)
	if err != nil {
		return "", err
	}
	missing := []string{fmt.Sprintf("%s is %s (%s): %s", unit, u.ActiveState, u.SubState, why)}
	all := founding.Gather(ctx, r.Get, m.view.Cluster, m.otherMembers())
	for _, name := range slices.Sorted(maps.Keys(all)) {
		e := all[name]
		if e.Condition == founding.Healthy && isRunning(u) && m.isLearner(e.Listed) {
			return "", nil // the "replace" action promotes this learner once it has caught up
		}
		missing = append(missing, name+" "+e.String())
	}
	return strings.Join(missing, "; "), nil
}

func (m *member) isLearner(listed []api.Member) bool {
	return slices.ContainsFunc(listed, func(l api.Member) bool {
		return l.Learner && l.At(m.me.Peer)
	})
}

// recordCluster stores the etcd cluster ID on this host. If the host later loses its data, the record shows that it is
// not a new host. It then makes the repairs that depend on the member's status.
func (m *member) recordCluster(ctx context.Context, t *runner.Target) error {
	var (
		record founding.Record
		s      api.Status
	)
	known, err := t.Known(ctx, "the etcd cluster ID", func(ctx context.Context) (err error) {
		s, err = m.localClient(t.Get).Status(ctx)
		record = founding.Record{ClusterID: api.Hex(s.ClusterID), Member: m.me.Name}
		return err
	})
	if err != nil || !known {
		return err
	}
	if err := m.refuseOtherRecord(ctx, t, record.ClusterID); err != nil {
		return err
	}
	if err := t.Ensure(ctx, record.File(t.Cluster)); err != nil {
		return err
	}
	if err := m.relieveFullDatabase(ctx, t, s); err != nil {
		return err
	}
	if !s.Leads() {
		return nil
	}
	return m.updateSoleMember(ctx, t)
}

// updateSoleMember updates the peer URL of a single-member cluster whose address has changed.
func (m *member) updateSoleMember(ctx context.Context, t *runner.Target) error {
	_, listed, err := m.localClient(t.Get).Members(ctx)
	if err != nil || len(listed) != 1 || m.inventoryHas(listed[0]) {
		return err
	}
	return t.Ensure(ctx, m.peerURLStep(listed[0]))
}

// peerURLStep registers the new peer URL of a cluster's only member. etcd already listens at the new address, which is
// safe because it has no peers.
func (m *member) peerURLStep(l api.Member) modules.Module {
	return modules.Always("etcd's address of "+m.me.Name, modules.Change{
		Label: modules.VerbUpdate.Of("peer URL of etcd member " + m.me.Name).
			Because(formatPeerURLs(l) + " -> " + m.me.Peer.String()),
		Summary: fmt.Sprintf("%s, not %s", l.PeerURLs, m.me.Peer),
		Apply: func(ctx context.Context, h modules.Host) error {
			return m.localClient(h.Send).MemberUpdate(ctx, l.ID, m.me.Peer)
		},
	})
}

func (m *member) refuseOtherRecord(ctx context.Context, r modules.Reader, id string) error {
	record, err := founding.ReadRecord(ctx, r, m.view.Cluster)
	if err != nil || record.ClusterID == "" || record.ClusterID == id {
		return err
	}
	return runner.Refusing("%s has moved to another etcd cluster", m.me.Name).
		Because("%s was a member of cluster %s according to its membership record, but is now in cluster %s",
			m.me.Name, record.ClusterID, id).
		Next("if this is the right cluster, remove %s there", founding.RecordPath(m.view.Cluster)).
		Next("if not, stop etcd and move its data away")
}

// untilServing waits until this member has a quorum. If etcd keeps exiting at startup, the wait fails early with the
// error that etcd logged.
//
// Bounded: etcd holds a few keys, whatever the size of the database.
func (m *member) untilServing(name string, timeout time.Duration) modules.Until {
	var since time.Time
	return modules.Until{Name: name, Deadline: timeout, Met: func(ctx context.Context, r modules.Reader) (string, error) {
		missing, err := m.describeNoQuorum(ctx, r)
		if err != nil || missing == "" {
			return "", err
		}
		message := fatalMessage(ctx, r)
		switch {
		case message == "":
			since = time.Time{}
			return missing, nil
		case since.IsZero():
			since = time.Now()
		}
		// Tolerate exits for a while: at boot, etcd may start before the host has its IP address.
		if time.Since(since) < timeout/6 {
			return "etcd exited with: " + message + "; " + missing, nil
		}
		return "", modules.Hopeless(modules.Hint(fmt.Errorf("etcd does not start; it logged: %s", message),
			"%s", m.adviseRepair(ctx, r, message).Or(journald.NoCure(m.me.Name, unit))))
	}}
}
