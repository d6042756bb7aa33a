package standbykit

import (
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/runner"
)

// Validate reports problems that prevent either cluster from replicating from the other. The certified callback reports
// whether all servers of this cluster have certificates from its CA.
func Validate(v *runner.View, certified func(*runner.View) bool) {
	if source, is := Foreign(v); is && source.SSLMode != "prefer" && !certified(v) {
		v.Problem("", "cluster.standby_of has sslmode=%s, which the members then also use to connect to each other: add a "+
			"pki section to the cluster", source.SSLMode)
	}
	side := v.Partner()
	if side.Name == "" {
		return
	}
	if !certified(v) {
		v.Problem("", "%s and %s replicate over verified TLS: give each cluster a pki section with its own CA, and set no "+
			"certificate in postgres.parameters", v.Cluster, side.Name)
	}
	if len(side.Group("postgres")) == 0 {
		v.Problem("", "%s has no host in the group postgres, so it is neither a source nor a standby", side.Name)
	}
	for _, p := range side.Group("postgres") {
		validateAgainst(v, p)
	}
}

func validateAgainst(v *runner.View, p runner.Peer) {
	if member.SlotOf(p.Name) == member.SlotOf(v.Host.Name) {
		v.Problem("", "host %s and host %s of cluster %s are the same name to PostgreSQL, so one could confirm synchronous "+
			"commits for the other: rename one", v.Host.Name, p.Name, v.Partner().Name)
	}
	if p.Address == v.Host.Address {
		v.Problem("", "host %s and host %s of cluster %s have the same address: each cluster needs its own hosts",
			v.Host.Name, p.Name,
			v.Partner().Name)
	}
	there, _ := runner.Published[cluster.Published](p, cluster.Name)
	if here := member.Major(v); there.PostgresVersion != here {
		v.Problem("", "cluster.postgres_version is %d in %s and %d in %s, but a standby cluster must have the major "+
			"version of its source: set the same version for both", here, v.Cluster, there.PostgresVersion, v.Partner().Name)
	}
	own, _ := rest.PublishedBy(v.Host)
	if published, _ := rest.PublishedBy(p); published.Limits != own.Limits {
		v.Problem("", "cluster %s has %s, but cluster %s has %s: a standby stops if its values are lower than its "+
			"source's, so set the same postgres.parameters for both", v.Cluster, own.Limits, v.Partner().Name, published.Limits)
	}
}
