package etcd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	section "github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/etcd/founding"
	"github.com/pgrun/pgrun/roles/internal/journal"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

func (m *member) apply(ctx context.Context, t *runner.Target) error {
	if err := m.install(ctx, t); err != nil {
		return err
	}
	if err := m.refuseOtherCluster(ctx, t); err != nil {
		return err
	}
	if err := m.prepare(ctx, t); err != nil {
		return err
	}
	data, err := m.settleData(ctx, t)
	if err != nil {
		return err
	}
	if data {
		return m.resume(ctx, t)
	}
	decision, err := m.decideStart(ctx, t)
	if err != nil {
		return err
	}
	begin := bootstrap{Cluster: decision.InitialCluster, State: stateNew}
	switch decision.Verdict {
	case founding.Replace:
		t.Skip(ctx, "start etcd", decision.Why+": the action replace brings it in")
		return m.awaitPredecessor(ctx, t)
	case founding.Join:
		begin.State = stateExisting
	}
	if err := m.begin(ctx, t, begin); err != nil {
		return err
	}
	return m.await(ctx, t)
}

// install looks at the version again afterwards: apt may have had no lists before.
func (m *member) install(ctx context.Context, t *runner.Target) error {
	if err := m.refuseHost(ctx, t.Observer); err != nil {
		return err
	}
	if err := t.Ensure(ctx, packages()); err != nil {
		return err
	}
	return refuseOldVersion(ctx, t.Observer)
}

// refuseHost refuses a host without a fit version, or without a place for the data.
func (m *member) refuseHost(ctx context.Context, o *runner.Observer) error {
	if err := refuseOldVersion(ctx, o); err != nil {
		return err
	}
	return m.refusePlace(ctx, o)
}

// refusePlace refuses a data folder whose disk is not mounted, or that is somebody else's.
func (m *member) refusePlace(ctx context.Context, r modules.Reader) error {
	switch why, err := modules.Unmounted(ctx, r, m.data); {
	case err != nil:
		return err
	case why != "":
		return runner.Refuse("%s", why)
	}
	return m.refuseToTake(ctx, r)
}

// prepare makes what etcd needs before it starts, and pgrun before it asks the others.
func (m *member) prepare(ctx context.Context, t *runner.Target) error {
	if err := m.refusePlace(ctx, t); err != nil {
		return err
	}
	own := modules.Attributes{Owner: "etcd", Group: "etcd", Mode: 0o700}
	folders := []modules.Module{
		modules.Directory{Path: "/etc/etcd", Attributes: modules.Root(0o755)},
		modules.Directory{Path: dropInDir, Attributes: modules.Root(0o755)},
		modules.Directory{Path: founding.RecordFolder, Attributes: modules.Root(0o755)},
		modules.Directory{Path: runDir, Attributes: modules.Root(0o755)},
	}
	if m.DataDir == "" {
		folders = append(folders, modules.Directory{Path: "/var/lib/etcd", Attributes: own})
	}
	if err := t.Ensure(ctx, append(folders, modules.Directory{Path: m.data, Attributes: own})...); err != nil {
		return err
	}
	return pki.Ensure(ctx, t, Name)
}

func (m *member) refuseToTake(ctx context.Context, r modules.Reader) error {
	data, err := m.hasData(ctx, r)
	if err != nil || data {
		return err
	}
	owner, err := modules.SomebodyElses(ctx, r, m.data, "etcd", "member")
	if err != nil || owner == "" {
		return err
	}
	return runner.Refusing("etcd: %s on %s belongs to %s and is not empty, so it is not given to etcd",
		m.data, m.me.Name, owner).
		Next("set etcd.data_dir to a folder that holds nothing else")
}

func (m *member) decideStart(ctx context.Context, t *runner.Target) (founding.Decision, error) {
	if missing := section.Missing(t.View); missing != "" { // for playbooks without the checks
		return founding.Decision{}, runner.Refuse("etcd is not bootstrapped: %s", missing)
	}
	record, err := founding.ReadRecord(ctx, t, t.Cluster)
	if err != nil {
		return founding.Decision{}, err
	}
	return founding.Discover(ctx, t, founding.Question{
		Me: m.me, Members: m.members, Without: m.BootstrapWithout, Failed: t.Failed, Record: record.ClusterID, RecordPath: founding.RecordPath(t.Cluster),
	})
}

// resume runs a member that has data, and leaves the data alone.
func (m *member) resume(ctx context.Context, t *runner.Target) error {
	if err := m.refuseWrongData(ctx, t); err != nil {
		return err
	}
	begin, err := m.keptBootstrap(ctx, t)
	if err != nil {
		return err
	}
	s := m.service()
	err = t.Ensure(ctx, modules.File{Path: m.permission(), Absent: true}, m.config(begin), s.DropInFile(t.Observer),
		s.Running())
	if err != nil {
		return err
	}
	return m.await(ctx, t)
}

// begin permits etcd to start without data, until it has some. A member that loses its
// data later must not start like a new one.
func (m *member) begin(ctx context.Context, t *runner.Target, begin bootstrap) error {
	s := m.service()
	return t.Ensure(ctx,
		modules.File{Path: m.permission(), Content: startText, Attributes: modules.Root(0o644)},
		m.config(begin),
		s.DropInFile(t.Observer),
		s.Running(),
		modules.Until{Name: "etcd has begun", Met: m.withoutData, Failed: journal.CrashLoop(unit)},
		modules.File{Path: m.permission(), Absent: true},
	)
}

func (m *member) withoutData(ctx context.Context, r modules.Reader) (string, error) {
	data, err := m.hasData(ctx, r)
	if err != nil || data {
		return "", err
	}
	u, err := r.Unit(ctx, unit)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s is %s (%s) and has no data in %s: see `journalctl -u etcd` on %s, "+
		"and whether another drop-in overrides %s", unit, u.ActiveState, u.SubState, m.data, m.me.Name, dropIn), nil
}

// settleData reports whether there is data, after it has stopped an etcd that could
// still write some.
func (m *member) settleData(ctx context.Context, t *runner.Target) (data bool, err error) {
	if data, err = m.hasData(ctx, t); err != nil || data {
		return data, err
	}
	_, err = t.Lstat(ctx, m.permission())
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return false, m.refuseOtherData(ctx, t)
	case err != nil:
		return false, err
	}
	// An earlier run permitted the start and was cut short. Before this host tells the
	// others that it has no data, that must be certain.
	err = t.Ensure(ctx, modules.File{Path: m.permission(), Absent: true}, modules.Service{Name: unit, Stopped: true})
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
	if !runs(u) {
		return nil
	}
	return runner.Refusing("etcd runs on %s, but not with the data in %s", m.me.Name, m.data).
		Because("an etcd that pgrun did not set up, or data that was removed under it").
		Next("if nobody needs it, run `systemctl disable --now etcd` there and pgrun again, which adds it again").
		Next("or set etcd.data_dir to where its data is")
}

// await waits until the member has a quorum, and keeps a record of the cluster.
func (m *member) await(ctx context.Context, t *runner.Target) error {
	if err := t.Ensure(ctx, m.serving("etcd has a quorum", t.Patience)); err != nil {
		return err
	}
	if err := m.record(ctx, t); err != nil {
		return err
	}
	if err := m.removeTerminated(ctx, t); err != nil {
		return err
	}
	return m.refuseExtraMembersOnceKnown(ctx, t)
}

// withoutQuorum says why this member has no quorum and what the operator can do, or
// "" if it has one.
func (m *member) withoutQuorum(ctx context.Context, r modules.Reader) (string, error) {
	why := m.here(r.Get).Health(ctx)
	if why == nil {
		return "", nil
	}
	u, err := r.Unit(ctx, unit)
	if err != nil {
		return "", err
	}
	missing := []string{fmt.Sprintf("%s is %s (%s): %s", unit, u.ActiveState, u.SubState, why)}
	advice := "start etcd on those that do not answer: run pgrun on all of them; if a majority lost its data for " +
		"good, restore a snapshot"
	all := founding.Gather(ctx, r.Get, m.view.Cluster, m.others())
	for _, name := range slices.Sorted(maps.Keys(all)) {
		e := all[name]
		if e.Condition == founding.Healthy {
			if runs(u) && m.isLearner(e.Listed) {
				return "", nil // the action replace promotes it once it has caught up
			}
			advice = fmt.Sprintf("see `journalctl -u etcd` on %s; if its data is an old copy (a disk restored from an "+
				"image), stop etcd, move %s away and run pgrun again, which adds it again", m.me.Name, m.data)
		}
		missing = append(missing, name+" "+e.String())
	}
	if len(all) == 0 {
		advice = "see `journalctl -u etcd` on " + m.me.Name
	}
	return strings.Join(append(missing, advice), "; "), nil
}

func (m *member) isLearner(listed []api.Member) bool {
	return slices.ContainsFunc(listed, func(l api.Member) bool {
		return l.Learner && l.At(m.me.Peer)
	})
}

// record keeps a record of the cluster that this host is a member of, so that a host
// that loses its data is not taken for a new one.
func (m *member) record(ctx context.Context, t *runner.Target) error {
	var (
		record founding.Record
		s      api.Status
	)
	known, err := t.Known(ctx, "which etcd cluster this is", func(ctx context.Context) (err error) {
		s, err = m.here(t.Get).Status(ctx)
		record = founding.Record{ClusterID: api.Hex(s.ClusterID), Member: m.me.Name}
		return err
	})
	if err != nil || !known {
		return err
	}
	if err := m.refuseOtherRecord(ctx, t, record.ClusterID); err != nil {
		return err
	}
	if err := t.Ensure(ctx, record.File(t.Cluster)); err != nil || !s.Leads() {
		return err
	}
	return m.followAlone(ctx, t)
}

// followAlone tells etcd the new address of its only member.
func (m *member) followAlone(ctx context.Context, t *runner.Target) error {
	_, listed, err := m.here(t.Get).Members(ctx)
	if err != nil || len(listed) != 1 || m.inventoryHas(listed[0]) {
		return err
	}
	return t.Ensure(ctx, m.moveAlone(listed[0]))
}

// moveAlone registers the new address. The only member runs under it already, since
// no other member has to reach it.
func (m *member) moveAlone(l api.Member) modules.Module {
	return modules.Always("etcd's address of "+m.me.Name, modules.Change{Summary: fmt.Sprintf("%s, not %s", l.PeerURLs,
		m.me.Peer), Apply: func(ctx context.Context, h modules.Host) error {
		return m.here(h.Send).MemberUpdate(ctx, l.ID, m.me.Peer)
	}})
}

func (m *member) refuseOtherRecord(ctx context.Context, r modules.Reader, id string) error {
	record, err := founding.ReadRecord(ctx, r, m.view.Cluster)
	if err != nil || record.ClusterID == "" || record.ClusterID == id {
		return err
	}
	return runner.Refusing("etcd: %s was a member of cluster %s by its own record, and this is cluster %s",
		m.me.Name, record.ClusterID, id).
		Next("if this one counts, remove %s there", founding.RecordPath(m.view.Cluster)).
		Next("if not, stop etcd and move its data away")
}

// serving waits until this member has a quorum. An etcd that ends soon after each of
// its starts will not get one, which is reported with the message that it logged. This
// takes a part of the wait, since an address may come later than etcd when a host boots.
func (m *member) serving(name string, within time.Duration) modules.Until {
	var since time.Time
	return modules.Until{Name: name, Deadline: within, Met: func(ctx context.Context, r modules.Reader) (string, error) {
		missing, err := m.withoutQuorum(ctx, r)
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
		if time.Since(since) < within/6 {
			return "etcd ended and said: " + message + "; " + missing, nil
		}
		return "", modules.Hopeless(modules.Hint(fmt.Errorf("etcd does not start; it said: %s", message),
			"remove the cause, then run pgrun again; more is in `journalctl -u etcd` on %s", m.me.Name))
	}}
}

// fatalMessage returns why etcd ended a moment ago, or "" if it did not. systemd starts
// it again after two seconds.
func fatalMessage(ctx context.Context, r modules.Reader) string {
	journal, err := r.Query(ctx, modules.Command{Argv: []string{"journalctl", "--no-pager", "--output=cat",
		"--unit=" + unit, "--since=-10s", "--lines=200"}})
	if err != nil {
		return ""
	}
	said := ""
	for line := range strings.Lines(string(journal.Stdout)) {
		var entry struct{ Level, Msg, Error string }
		if json.Unmarshal([]byte(line), &entry) != nil || entry.Level != "fatal" && entry.Level != "panic" {
			continue
		}
		if said = entry.Msg; entry.Error != "" {
			said += ": " + entry.Error
		}
	}
	return said
}
