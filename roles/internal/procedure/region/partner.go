package region

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/internal/guard/partner"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/runner"
)

// describeOwn returns this cluster's side by the record in etcd, which holds also while its members are stopped.
func describeOwn(v *runner.View, record rest.Side) partner.Side {
	return partner.Side{
		Name: v.Cluster, HasRecord: true, IsStandby: record.Standby(), Epoch: record.Own.Epoch, Partner: record.Own.Partner,
	}
}

// queryPartner returns the partner's side as this host sees it now. It adds the record that the controller has read,
// which may reach hosts that this one cannot, and also those that are stopped.
func queryPartner(ctx context.Context, r modules.Reader, o *runner.Observer) partner.Side {
	seen := partner.FromReport(o.PartnerSide)
	seen.Primary = "" // that was at the start of the run
	return standbykit.MergeAnswers(o.Partner().Name, rest.OtherSide(ctx, r, o.View)).Merge(seen)
}

// RefuseSecondPrimary refuses to start a primary cluster whose partner has taken over, or that no failover sets above a
// partner which accepts writes. No override accepts that. record is the cluster's record in etcd.
func RefuseSecondPrimary(ctx context.Context, t *runner.Target, record rest.Side) error {
	if t.Partner().Name == "" || record.Standby() {
		return nil
	}
	const rejoin = "to set the data of %s aside, run `pgrun region-rejoin.yml -e consent=%[1]s`"
	const start = "then run `pgrun start.yml`"
	other := queryPartner(ctx, t, t.Observer)
	switch verdict := partner.Compare(describeOwn(t.View, record), other); {
	case verdict == partner.Superseded:
		return runner.Refusing("%s has taken over by a failover, so %s does not start as a second primary", other.Name,
			t.Cluster).Next(rejoin, t.Cluster).Next(start)
	case verdict == partner.Unknown:
		t.Warn("no member of %s responds, so it is unknown whether that cluster has taken over. If it has, %s is fenced "+
			"once the two can connect, and clients no longer see its commits", other.Name, t.Cluster)
	case other.Primary == "":
	case verdict == partner.Tied:
		return runner.Refusing("%s accepts writes (%s), so %s does not start as a second primary", other.Name,
			other.Primary, t.Cluster).Because("no failover shows which of the two has the newer data").
			Next("to keep the data of %s, stop Patroni on all members of %s, and run this again", t.Cluster, other.Name).
			Next("or, "+rejoin, t.Cluster).Next(start)
	case !record.Pause: // Patroni would start PostgreSQL before AwaitFencing has ended
		return refuseUnfenced(t.View, other)
	}
	return nil
}

// fencingTimeout is several rounds of the partner's fencing timer, and a fast shutdown.
const fencingTimeout = time.Minute

// AwaitFencing waits until no member of the partner accepts writes. Call it while Patroni runs but is paused: a
// superseded partner fences itself when it reads this cluster's record.
//
// Bounded: a server accepts no writes from the start of its shutdown.
func AwaitFencing(ctx context.Context, t *runner.Target, record rest.Side) error {
	if t.Partner().Name == "" || record.Standby() {
		return nil
	}
	var other partner.Side
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		if now := queryPartner(ctx, r, t.Observer); ctx.Err() == nil { // a query that was cut short shows nothing
			other = now
		}
		if other.Primary != "" {
			return other.Primary + " still accepts writes", nil
		}
		return "", nil
	}
	wait := modules.Until{
		Name: t.Partner().Name + " accepts no writes", Met: met, Deadline: fencingTimeout, Optional: true,
	}
	if err := t.Ensure(ctx, wait); err != nil {
		return err
	}
	if other.Primary != "" {
		return refuseUnfenced(t.View, other)
	}
	return nil
}

func refuseUnfenced(v *runner.View, other partner.Side) error {
	return runner.Refusing("%s has taken over from %s, but %s of that cluster still accepts writes", v.Cluster,
		other.Name, other.Primary).Because("the cluster %s would be a second primary", v.Cluster).
		Next("stop Patroni on all members of %s, or power them off, and run this again", other.Name).
		Next("then, to set its data aside and make it the standby, run `pgrun region-rejoin.yml -e consent=%s`", other.Name)
}
