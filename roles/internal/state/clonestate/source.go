package clonestate

import (
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/internal/hostcmd/clonesource"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/runner"
)

// From returns the variable that names the source.
func From() runner.Variable {
	return runner.Variable{
		Name: "from", Form: "CLUSTER", What: "the cluster whose backups are read", Required: true, Source: true,
		Valid: validateSource,
	}
}

func sourceOf(v *runner.View) runner.Watched {
	if v.Watch.Source == nil {
		return runner.Watched{}
	}
	return *v.Watch.Source
}

func validateSource(v *runner.View, from string) error {
	members := sourceOf(v).Group("postgres")
	if len(members) == 0 || members[0].Archive() == nil {
		return fmt.Errorf("%s has no backups to clone: give it a repository (docs/backups.md), and run site.yml", from)
	}
	if cluster.Replicates(v) {
		return fmt.Errorf("%s is a standby cluster or has one, so it cannot become a clone: select another cluster",
			v.Cluster)
	}
	source, _ := runner.Published[struct{ Version int }](members[0], "pgbackrest")
	if own := runner.Section[*cluster.Role](v).PostgresVersion; own != source.Version {
		return fmt.Errorf("%s has PostgreSQL %d, but %s has %d, and a backup works only with its own major version: "+
			"build %[3]s with cluster.postgres_version: %[2]d", from, source.Version, v.Cluster, own)
	}
	return nil
}

// Tunnels returns the ways to the source's repositories: through its backup hosts, or else through its members.
func Tunnels(v *runner.View) (tunnels []platform.Tunnel) {
	source := sourceOf(v)
	hosts := source.Group(runner.Backups)
	if len(hosts) == 0 {
		hosts = source.Group("postgres")
		slices.Reverse(hosts) // the first one is the most likely leader
	}
	for _, host := range hosts {
		c := repo.Of(&runner.View{Cluster: source.Name, Host: host})
		tunnels = append(tunnels, platform.Tunnel{
			Host: host.Name, Server: []string{clonesource.Serve().Name, c.Stanza, c.User(), c.Config()},
			Client: []string{clonesource.Connect().Name, pgusers.Superuser},
		})
	}
	return tunnels
}
