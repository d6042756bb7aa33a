package roles_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
	"github.com/pgrun/pgrun/runner/roletest"
)

const growingCluster = `all:
  vars: {apt_repo: {source: distribution}, pki: {ca_certificate: a-certificate}}
  children:
    etcd: {hosts: {db1: {}, db2: {}}}
    postgres: {hosts: {db1: {}, db2: {}}}
    backup: {hosts: {backup1: {}}}
`

// withPeers returns a context in which the controller gives these answers.
func withPeers(t *testing.T, answers ...queries.Listing) context.Context {
	return queries.WithController(t.Context(), consult.Fake(func(context.Context, consult.Request) ([]queries.Listing,
		error) {
		return answers, nil
	}))
}

func holding(host, name, version string) queries.Listing {
	return queries.Listing{Host: host, Value: map[string]string{name: version}}
}

// offering returns a bare host whose apt has these versions of a package, the candidate first.
func offering(name string, versions ...string) *fake.Host {
	h := fake.New()
	text := fmt.Sprintf("%s:\n  Installed: (none)\n  Candidate: %s\n  Version table:\n", name, versions[0])
	for _, version := range versions {
		if !strings.Contains(version, " ") {
			version += " 500"
		}
		text += "     " + version + "\n        500 http://mirror trixie/main amd64 Packages\n"
	}
	h.Say(text, "apt-cache", "policy")
	return h
}

// runChecks runs the checks that judge versions, and returns their warnings.
func runChecks(ctx context.Context, t *testing.T, c roletest.Cluster, h modules.Host) (warnings string, err error) {
	for _, role := range []string{"apt_repo", "pgbackrest", "etcd"} {
		target, steps := c.Target(t, "db2", role, h, true)
		target.Controller = queries.FromContext(ctx)
		if err := c.Action(t, "db2", role, "check").Do(ctx, target); err != nil {
			return warnings, err
		}
		warnings += strings.Join(steps.Warnings(), "\n")
	}
	return warnings, nil
}

func TestChecksOfANewHost(t *testing.T) {
	const upgrade = "run `pgrun rolling-upgrade.yml -t apt_repo,pgbackrest"
	source := holding("orders1", "pgbackrest", "2.55.1-1")
	source.Foreign = true
	for name, x := range map[string]struct {
		host             *fake.Host
		peers            []queries.Listing
		refusal, warning string
	}{
		"still offered": {host: offering("pgbackrest", "2.56.0-1", "2.55.1-1"),
			peers: []queries.Listing{holding("db1", "pgbackrest", "2.55.1-1")}},
		"another build": {host: offering("pgbackrest", "2.56.0-1.pgdg13", "2.55.1-1.pgdg13"),
			peers: []queries.Listing{holding("db1", "pgbackrest", "2.55.1-1.pgdg12")}},
		"gone": {host: offering("pgbackrest", "2.56.0-1"), refusal: upgrade + "`",
			peers: []queries.Listing{holding("backup1", "pgbackrest", "2.55.1-1")}},
		"forbidden by a pin": {host: offering("pgbackrest", "2.56.0-1", "2.55.1-1 -1"), refusal: upgrade + "`",
			peers: []queries.Listing{holding("db1", "pgbackrest", "2.55.1-1")}},
		"gone, and a host is down": {host: offering("pgbackrest", "2.56.0-1"), refusal: upgrade + " -l 'all,!db1'`",
			peers: []queries.Listing{{Host: "db1", Unknown: "no route"}, holding("backup1", "pgbackrest", "2.55.1-1")}},
		"the mirror is behind": {host: offering("pgbackrest", "2.54.0-1"), refusal: "give db2 the package sources of db1",
			peers: []queries.Listing{holding("db1", "pgbackrest", "2.55.1-1")}},
		"gone for a clone": {host: offering("pgbackrest", "2.56.0-1"), peers: []queries.Listing{source},
			warning: "db2 would get pgbackrest 2.56.0, but orders1 has 2.55.1"},
		"a newer PostgreSQL": {host: offering("postgresql-17", "17.12-1"), warning: "17.12, but db1 has 17.11",
			peers: []queries.Listing{holding("db1", "postgresql-17", "17.11-1")}},
		"an older PostgreSQL": {host: offering("postgresql-17", "17.10-1"), refusal: "17.10, but db1 has 17.11",
			peers: []queries.Listing{holding("db1", "postgresql-17", "17.11-1")}},
		"the next etcd": {host: offering("etcd-server", "3.5.16-1"), warning: "3.5.16, but db1 has 3.4.23",
			peers: []queries.Listing{holding("db1", "etcd-server", "3.4.23-1")}},
		"etcd skips a version": {host: offering("etcd-server", "3.6.1-1"), refusal: "make apt_repo offer 3.5 first",
			peers: []queries.Listing{holding("db1", "etcd-server", "3.4.23-1")}},
		"no peers": {host: offering("pgbackrest", "2.56.0-1")},
	} {
		t.Run(name, func(t *testing.T) {
			warnings, err := runChecks(withPeers(t, x.peers...), t, parseTopology(t, growingCluster), x.host)
			if x.refusal != "" {
				if !runner.IsRefused(err) || !strings.Contains(err.Error(), x.refusal) {
					t.Errorf("got %v, want a refusal with %q", err, x.refusal)
				}
				return
			}
			if err != nil || !strings.Contains(warnings, x.warning) || x.warning == "" && warnings != "" {
				t.Errorf("got %v and the warnings %q, want %q", err, warnings, x.warning)
			}
		})
	}
}

// Asking costs a round trip, and a login to every host.
func TestAHostThatIsSetUpAsksNoPeers(t *testing.T) {
	for name, text := range listTopologies(t) {
		c := parseTopology(t, text)
		ctx := queries.WithController(t.Context(), consult.Fake(func(context.Context, consult.Request) ([]queries.Listing,
			error) {
			t.Errorf("%s: a host asks its peers", name)
			return nil, nil
		}))
		for _, host := range c.Hosts {
			h := fake.New()
			for _, name := range listHeld(t, c.Observer(t, host.Name, "apt_repo", h)) {
				h.Install(fake.Package{Name: name, Version: "1:98.0", Status: "hold ok installed"})
			}
			target, _ := c.Target(t, host.Name, "apt_repo", h, true)
			target.Controller = queries.FromContext(ctx)
			if err := c.Action(t, host.Name, "apt_repo", "check").Do(ctx, target); err != nil {
				t.Errorf("%s, %s: %v", name, host.Name, err)
			}
		}
	}
}
