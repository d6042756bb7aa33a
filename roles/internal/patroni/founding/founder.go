package founding

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const (
	pollInterval = 500 * time.Millisecond
	// settleTime is how long announcements from earlier runs are distrusted. The hosts of one run reach this point within
	// seconds of each other.
	settleTime = 10 * time.Second
)

// bootstrapper is a host without data. It joins the cluster registered in etcd, or bootstraps one if no other host
// holds data.
type bootstrapper struct {
	Guard
	view    *runner.View
	data    string // PGDATA
	timeout time.Duration
}

func (f bootstrapper) otherHosts() []string {
	var names []string
	for _, p := range f.view.Group("postgres") {
		if p.Name != f.view.Host.Name {
			names = append(names, p.Name)
		}
	}
	return names
}

// findChange returns a change that waits until this host may bootstrap or join a cluster. It returns nil if etcd
// already has a cluster to join.
//
// Bounded: the hosts only announce whether they have data.
func (f bootstrapper) findChange(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	joins, e, err := f.gatherEvidence(ctx, r)
	if joins {
		return nil, nil
	}
	why := "no data here"
	if err != nil {
		why += ": " + err.Error()
	} else if _, hosts := e.decideBootstrap(); len(hosts) > 0 {
		why += ", and it is not known yet whether " + strings.Join(hosts, ", ") + " hold any"
	}
	return &modules.Change{Summary: why, Waits: true, Deadline: f.timeout + time.Minute, Apply: f.awaitDecision,
		Label: modules.VerbWait.Of("for the other hosts to report whether they hold data")}, nil
}

// gatherEvidence reads from etcd which hosts hold data. The joins result is true if the cluster exists or is being
// bootstrapped.
func (f bootstrapper) gatherEvidence(ctx context.Context, r modules.Reader) (joins bool, e evidence, err error) {
	e = evidence{others: f.otherHosts(), without: f.Without}
	if e.announced, err = f.readAnnouncements(ctx, r, f.view); err != nil {
		return false, e, err
	}
	// Read the cluster's key last, so that a "no cluster" result is never older than the hosts' announcements.
	_, joins, err = f.clusterID(ctx, r.Get, f.view)
	return joins, e, err
}

// awaitDecision announces that this host has no data, and polls the other hosts' announcements until it can decide
// whether a bootstrap is safe. It announces before it reads, so that hosts cannot deadlock.
//
// Bounded: the hosts only announce whether they have data.
func (f bootstrapper) awaitDecision(ctx context.Context, h modules.Host) error {
	began := time.Now()
	var own ownAnnouncement
	for {
		elapsed := time.Since(began)
		done, err := false, f.announceNone(ctx, h, &own)
		if err == nil {
			done, err = f.pollOnce(ctx, h, own.since, elapsed)
		}
		if done || runner.IsRefused(err) {
			return err
		}
		if elapsed >= f.timeout {
			return fmt.Errorf("timed out after %s: %w", f.timeout, err)
		}
		if err := modules.Pause(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// ownAnnouncement tracks what this host has announced.
type ownAnnouncement struct {
	last  time.Time
	since int64 // etcd revision of the first announcement
}

// announceNone announces in etcd that this host has no data. It writes only if the host is still empty and the
// announcement is due for renewal.
func (f bootstrapper) announceNone(ctx context.Context, h modules.Host, own *ownAnnouncement) error {
	there, err := storage.HoldsData(ctx, h, f.data)
	if err != nil {
		return err
	}
	if there {
		return runner.Refusing("%s was empty when this run began, but holds data now", f.data).
			Next("run again")
	}
	if !own.last.IsZero() && time.Since(own.last) < noneEvery {
		return nil
	}
	revision, err := f.writeAnnouncement(ctx, h, f.view, noData)
	if err != nil {
		return err
	}
	own.last = time.Now()
	own.since = cmp.Or(own.since, revision)
	return nil
}

// pollOnce reads etcd once. The done result is true if the host may bootstrap or join the cluster.
func (f bootstrapper) pollOnce(ctx context.Context, r modules.Reader, since int64, elapsed time.Duration) (done bool,
	err error) {
	joins, e, err := f.gatherEvidence(ctx, r)
	if err != nil || joins {
		return err == nil, err
	}
	e.since, e.settled, e.timedOut = since, elapsed >= settleTime, elapsed >= f.timeout
	switch decision, hosts := e.decideBootstrap(); decision {
	case mayBootstrap:
		return true, nil
	case dataElsewhere:
		return false, f.refuseHolders(e, hosts)
	case unanswered:
		return false, f.refuseUnanswered(hosts)
	}
	return false, nil
}

func (f bootstrapper) refuseHolders(e evidence, hosts []string) error {
	var list []string
	for _, name := range hosts {
		list = append(list, fmt.Sprintf("%s does (system identifier %s)", name, e.announced[name].data))
	}
	return adviseLostEtcd(runner.Refusing("Patroni would bootstrap a new, empty cluster here").
		Because("this host holds no data, %s, and etcd has no record of a cluster %s", strings.Join(list, ", "),
			f.view.Cluster), " there,")
}

func (f bootstrapper) refuseUnanswered(hosts []string) error {
	names := strings.Join(hosts, ", ")
	return runner.Refusing("within %s these hosts did not announce whether they hold data: %s", f.timeout, names).
		Because("this host holds no data, and etcd has no record of a cluster %s. If those hosts hold data, "+
			"Patroni would bootstrap a second, empty cluster here", f.view.Cluster).
		Next("run on all hosts of the group postgres at the same time").
		Next("or, if those hosts are permanently gone or their data is not needed, set patroni.bootstrap_without: [%s]",
			names)
}

// noData is the value that a host without data announces. A host with data announces its system identifier instead.
const noData = "none"

// Announcements are written with an etcd lease, so they expire. A "no data" announcement can become false as soon as a
// disk is mounted, so it has a short lease that the host keeps renewing. A "has data" announcement has a long lease,
// because the run that writes it exits right afterwards and cannot renew it.
const (
	noneTTL   = time.Minute
	noneEvery = 15 * time.Second
	dataTTL   = 30 * time.Minute
)

// announcement is what a database host published in etcd about its data.
type announcement struct {
	data     string
	revision int64 // etcd revision at which it was written
}

func announcementPrefix(cluster string) string { return "/pgrun/" + cluster + "/postgres/" }

// writeAnnouncement publishes what data this host holds, and returns the etcd revision of the write.
func (g Guard) writeAnnouncement(ctx context.Context, h modules.Host, v *runner.View, data string) (int64, error) {
	ttl := dataTTL
	if data == noData {
		ttl = noneTTL
	}
	etcd := api.Of(v, h.Send)
	lease, err := etcd.Grant(ctx, ttl)
	if err != nil {
		return 0, fmt.Errorf("cannot notify the other hosts through etcd: %w", err)
	}
	revision, err := etcd.Put(ctx, []byte(announcementPrefix(v.Cluster)+v.Host.Name), []byte(data), lease)
	if err != nil {
		return 0, fmt.Errorf("cannot notify the other hosts through etcd: %w", err)
	}
	return revision, nil
}

func (g Guard) readAnnouncements(ctx context.Context, r modules.Reader, v *runner.View) (map[string]announcement,
	error) {
	prefix := announcementPrefix(v.Cluster)
	list, err := api.Of(v, r.Get).List(ctx, []byte(prefix))
	if err != nil {
		return nil, fmt.Errorf("cannot read the other hosts' data announcements from etcd: %w", err)
	}
	all := map[string]announcement{}
	for _, kv := range list {
		all[strings.TrimPrefix(string(kv.Key), prefix)] = announcement{data: string(kv.Value), revision: kv.Revision}
	}
	return all, nil
}

// announceData records in etcd that this host holds data, just before the host refuses to start. Hosts without data can
// then refuse at once. If the write fails, they refuse after their timeout.
//
// Bounded: it writes one key.
func (g Guard) announceData(id string, v *runner.View) modules.Module {
	return modules.Always("announce this host's data to hosts without data",
		modules.Change{Summary: id, Waits: true,
			Label: modules.VerbWait.Of("for etcd to record that this host holds data").Internal(),
			Apply: func(ctx context.Context, h modules.Host) error {
				_, _ = g.writeAnnouncement(ctx, h, v, id)
				return nil
			}})
}

// damagedID stands for the system identifier in a damaged pg_control, which is not to be trusted.
const damagedID = "damaged"

// dataID returns the system identifier of the data directory, damagedID, or "" if it holds no data.
func dataID(ctx context.Context, r modules.Reader, paths postgres.Paths) (string, error) {
	there, err := storage.HoldsData(ctx, r, paths.Data)
	if err != nil {
		return "", err
	}
	if !there {
		return "", nil
	}
	control, err := controldata.Read(ctx, r, paths.Bin, paths.Data)
	if control.IsDamaged {
		return damagedID, nil
	}
	return control.System, err
}
