package patroni

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	etcd "github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// preferredPriority is the failover_priority at the preferred site; Patroni's default is 1.
// health.Successor reads the tag too, with any version of Patroni.
const preferredPriority = 2

// headStart is how long the preferred site has to bootstrap a new cluster. It is shorter than the
// life of this host's announcement that it holds no data, which the hosts there need.
const headStart = 30 * time.Second

// preferredSite returns cluster.preferred_site, and "" if there is no choice among sites.
func preferredSite(v *runner.View) string {
	if len(cluster.Sites(v, "postgres")) < 2 {
		return ""
	}
	return clusterSection(v).PreferredSite
}

// elsewhere reports whether there is a preferred site, and this host is not at it.
func elsewhere(v *runner.View) bool { return preferredSite(v) != "" && preferredSite(v) != v.Host.Site }

// tagsAtSite returns the tags with the priority of the preferred site, unless the section decides.
func (r *Role) tagsAtSite(v *runner.View) Tags {
	tags := r.tags()
	if preferredSite(v) != "" && !elsewhere(v) && !tags.NoFailover && tags.FailoverPriority == 0 {
		tags.FailoverPriority = preferredPriority
	}
	return tags
}

// yieldBootstrap lets a host at the preferred site win the race for a new cluster.
func (r *Role) yieldBootstrap(ctx context.Context, t *runner.Target) error {
	if t.Check || !elsewhere(t.View) {
		return nil
	}
	key := []byte(r.Namespace + "/" + t.Cluster + "/initialize")
	return t.Ensure(ctx, modules.Until{
		Name: "the preferred site may bootstrap first", Deadline: headStart, Optional: true,
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			_, made, err := etcd.Of(t.View, reader.Get).Get(ctx, key)
			if err != nil || made {
				return "", err
			}
			return "no host at " + preferredSite(t.View) + " has begun", nil
		},
	})
}

// misplaced tells how a leader that is not at the preferred site gets there. pgrun never moves it unasked.
func misplaced(v *runner.View, c rest.Cluster) []runner.Note {
	if !elsewhere(v) || c.Leader() != v.Host.Name {
		return nil
	}
	advice := "no member there can take over now"
	if to := heirAt(preferredSite(v), v, c); to != "" {
		advice = "`pgrun switchover.yml -e to=" + to + "` moves it"
	}
	return []runner.Note{{Subject: "preferred site", Text: fmt.Sprintf(
		"the leader %s is at %s, and the preferred site is %s: %s", v.Host.Name, v.Host.Site, preferredSite(v), advice)}}
}

// heirAt names a member at a site that may lead, rather a synchronous one; "" if there is none.
func heirAt(site string, v *runner.View, c rest.Cluster) (name string) {
	for p := range v.Each("postgres") {
		switch m, known := c.Member(p.Name); {
		case !known || p.Site != site || rest.On(m.Tags["nofailover"]):
		case m.Synchronous():
			return p.Name
		default:
			name = cmp.Or(name, p.Name)
		}
	}
	return name
}
