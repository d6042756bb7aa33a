package standbykit

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/replica"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member/fence"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Refuse stops site.yml if the inventory conflicts with the cluster's recorded state as a primary or standby cluster.
func (g Follower) Refuse(ctx context.Context, t *runner.Target) error {
	if err := fence.Check(ctx, t.Observer); err != nil {
		return err
	}
	live, err := rest.Of(t.Host).Side(ctx, t)
	if err != nil {
		return nil // there is no cluster yet, or this run starts it
	}
	switch recorded := live.Own.Partner; {
	case live.Standby() && recorded != "" && recorded != partnerID(t.View):
		return runner.Refusing("%s is a standby cluster of %s, but the inventory no longer declares it as one", t.Cluster,
			recorded).
			Because("it would stop replicating, and still accept no writes").
			Next("set cluster.standby_of again in one of the two clusters").
			Next("to make it an independent cluster, first run region-switchover.yml or region-failover.yml")
	case isDeclaredStandby(t.View) && !live.Standby() && recorded != partnerID(t.View):
		return runner.Refusing("%s has data of its own, so it cannot become a standby of %s", t.Cluster, PartnerName(t.View)).
			Next("remove cluster.standby_of, or set it for a new cluster on other hosts").
			Next("or, to replace that data with a copy of a cluster in the inventory, stop Patroni on all members of %s, "+
				"and run region-rejoin.yml", t.Cluster)
	}
	return nil
}

// Adopting reports whether this cluster replicates from a server that pgrun does not manage, or is about to.
func (g Follower) Adopting(ctx context.Context, t *runner.Target) (bool, error) {
	if _, is := Foreign(t.View); !is {
		return false, nil
	}
	var side rest.Side
	var exists bool
	_, err := t.Known(ctx, "whether the cluster is a standby", func(ctx context.Context) (err error) {
		side, exists, err = g.ReadSide(ctx, t.Get, t.View)
		return err
	})
	return side.Standby() || !exists, err
}

// Seed runs before Patroni starts without data. It makes a new cluster start as a standby in two cases: the inventory
// declares it a standby, or the other cluster of the pair accepts writes. In the second case the new cluster is
// replacing a lost source.
func (g Follower) Seed(ctx context.Context, t *runner.Target) error {
	if !cluster.Replicates(t.View) {
		return nil
	}
	installed, err := apt.InstalledVersion(ctx, t, "patroni")
	if err != nil {
		return err
	}
	if installed != "" && versions.Older(versions.Upstream(installed), "4.0") {
		return runner.Refusing("a standby cluster and its source need Patroni 4.0 or later, but %s has %s", t.Host.Name,
			installed).Next("install Patroni from PGDG (see the apt_repo section); use rolling-upgrade.yml if the " +
			"cluster is running")
	}
	has, err := storage.HoldsData(ctx, t, postgres.Wanted(t.View).Data)
	if err != nil {
		return err
	}
	if has {
		return nil
	}
	if t.Check {
		t.Skip(ctx, "whether the cluster starts as a standby", "unknown until Patroni and etcd are running")
		return nil
	}
	return g.seedWithoutData(ctx, t)
}

func (g Follower) seedWithoutData(ctx context.Context, t *runner.Target) error {
	_, initialized, err := api.Of(t.View, t.Get).Get(ctx, []byte(g.Prefix(t.View)+"initialize"))
	if err != nil {
		return err
	}
	side, _, err := g.ReadSide(ctx, t.Get, t.View)
	if err != nil {
		return err
	}
	if initialized { // this member clones its own leader
		return nil
	}
	others := rest.OtherSide(ctx, t, t.View)
	if _, writes := others.Writer(); !writes && !isDeclaredStandby(t.View) && !side.Standby() {
		return refuseBootstrap(t.View, others)
	}
	if err := g.awaitSource(ctx, t); err != nil {
		return err
	}
	limit, err := settings.MeasureTempLimit(ctx, t.Observer)
	if err != nil {
		return err
	}
	return t.Ensure(ctx, modules.Always("the cluster starts as a standby of "+PartnerName(t.View), modules.Change{
		Label: modules.Verb("configure").Of("the cluster as a standby of " + PartnerName(t.View)), Deadline: gauge.Deadline,
		Apply: func(ctx context.Context, h modules.Host) error { return g.WriteSeedConfig(ctx, h, t.Observer, limit) },
	}))
}

// refuseBootstrap refuses to bootstrap an empty primary cluster while the standby cluster still holds the data of the
// former primary cluster.
func refuseBootstrap(v *runner.View, others rest.Answers) error {
	if _, has := others.Find(func(t rest.Told) bool { return t.Side.Own.Partner == v.Cluster }); !has {
		return nil
	}
	return runner.Refusing("%s has no data, and %s has the data of the former %[1]s but accepts no writes", v.Cluster,
		PartnerName(v)).
		Because("Patroni would bootstrap an empty cluster as the primary").
		Next("promote the cluster that has the data, with the group of its hosts as GROUP in `pgrun region-failover.yml "+
			"-e to=%s -e consent=%[1]s -l GROUP`",
			PartnerName(v)).
		Next("run this again, which makes %s the standby of the promoted cluster", v.Cluster)
}

// WriteSeedConfig writes the dynamic configuration of a new standby cluster to etcd, where it overrides Patroni's file.
// A cluster that rejoins is not new to its applications, so it keeps its own limit of temporary files, or none.
func (g Follower) WriteSeedConfig(
	ctx context.Context, h modules.Host, o *runner.Observer, limit settings.TempLimit,
) error {
	all, err := g.Bootstrap(ctx, o)
	if err != nil {
		return err
	}
	key := []byte(g.Prefix(o.View) + "config")
	former, exists, err := api.Of(o.View, h.Get).Get(ctx, key)
	if err != nil {
		return err
	}
	if exists {
		limit = settings.ParseTempLimit(former.Value)
	}
	all = all.WithTempLimit(limit).WithoutRemoved()
	epoch := settings.Map{"epoch": rest.OtherSide(ctx, h, o.View).Epoch()}
	text, err := json.Marshal(all.With(Following(o.View)).With(RecordPatch(o.View, epoch)))
	if err != nil {
		return err
	}
	_, err = api.Of(o.View, h.Send).Put(ctx, key, text, 0)
	return err
}

// awaitSource waits until the source can be cloned.
//
// Bounded: the source only has to create a slot.
func (g Follower) awaitSource(ctx context.Context, t *runner.Target) error {
	if _, is := Foreign(t.View); is {
		return g.CheckForeign(ctx, t)
	}
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		others := rest.OtherSide(ctx, r, t.View)
		writer, writes := others.Writer()
		switch {
		case t.Unattended && areAllReplicas(others, t.View): // only the next run lists the instances again
			return "", modules.Hopeless(fmt.Errorf("the members of %s that EC2 had listed when this run began are all "+
				"replicas. The next run looks for the leader again", PartnerName(t.View)))
		case !writes:
			return "none of its members responds as the primary: run site.yml on its hosts too, and check that " +
				"patroni.rest_port and postgres.port are open between the two clusters", nil
		case writer.Side.Own.Partner != t.Cluster:
			return "it has no slot for this cluster yet: run site.yml on its hosts too", nil
		}
		return "", nil
	}
	return t.Ensure(ctx, modules.Until{Name: PartnerName(t.View) + " is ready for its standby", Met: met,
		Every:    time.Second,
		Deadline: 2 * t.Patience})
}

// areAllReplicas reports whether every member of the other cluster that the inventory has runs as a replica.
func areAllReplicas(others rest.Answers, v *runner.View) bool {
	_, mayLead := others.Find(func(reply rest.Told) bool { return !reply.Node.Up() || reply.Node.HoldsLock() })
	return !mayLead && len(others) == len(v.Partner().Group("postgres"))
}

// AwaitCopy waits while the first member of a standby cluster clones the source. Until then there is no leader.
//
// Gauge: the copy, on whichever member makes it.
func AwaitCopy(ctx context.Context, t *runner.Target) error {
	if !cluster.Replicates(t.View) || t.Check {
		return nil
	}
	busy := time.Now()
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		all := rest.OwnSide(ctx, r, t.View)
		_, isLeader := all.Find(func(reply rest.Told) bool { return reply.Node.HoldsLock() })
		if copier, copies := all.Find(func(reply rest.Told) bool { return reply.Node.Copies() }); copies && !isLeader {
			if why := copyFailure(ctx, r, platform.Began(ctx)); why != "" {
				return "", modules.Hopeless(fmt.Errorf("the copy of %s has failed: %s", PartnerName(t.View), why))
			}
			busy = time.Now()
			return copier.Name + " is copying it", nil
		}
		if isLeader || time.Since(busy) > 15*time.Second { // the later wait for a leader reports why there is none
			return "", nil
		}
		return "Patroni is starting", nil
	}
	return t.Ensure(ctx, modules.Until{Name: "a member has the data", Met: met, Deadline: gauge.Standstill,
		Every: time.Second, Failed: patronikit.For(t).ReportProgress().AsFailed()})
}

// copyFailure returns the copy's last error, but only after three failures. Earlier failures may just mean that
// the same run is still configuring the source.
func copyFailure(ctx context.Context, r modules.Reader, since time.Time) string {
	failures := slices.DeleteFunc(journald.Read(ctx, r, conf.Unit, since), func(line string) bool {
		return !strings.HasPrefix(line, "pg_basebackup: error") && !strings.HasPrefix(line, replica.LogWaits)
	})
	if len(failures) < 3 {
		return ""
	}
	return failures[len(failures)-1]
}
