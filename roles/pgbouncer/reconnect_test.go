package pgbouncer_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/hostcmd/pooler"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/runner/consult"
	"github.com/pgrun/pgrun/runner/roletest"
)

const passfile = "/run/pgrun/pgbouncer-passfile"

// pooling is a host with two processes, of which the second still has a former port.
type pooling struct {
	*fake.Host
	digest      string // of the server's settings; "" while it is down
	refuses     bool   // the console of the second process
	reconnected []string
	password    string // the passfile while the server was asked
}

func newPooling() *pooling {
	p := &pooling{Host: fake.New()}
	p.Put("/etc/passwd", "root:x:0:0::/root:/bin/sh\npgbouncer:x:99:99::/nonexistent:/bin/false\n")
	p.Put("/etc/group", "root:x:0:\npgbouncer:x:99:\n")
	p.Put("/run/pgbouncer/.s.PGSQL.6432", "")
	p.Put("/run/pgbouncer-process-2/.s.PGSQL.6000", "")
	p.Answer(func(c modules.Command) (string, error) {
		switch {
		case slices.Contains(c.Argv, "SHOW POOLS"):
			return "", nil
		case p.digest == "":
			return "", fake.Exit(2, "connection refused")
		}
		p.password = p.Content(passfile)
		return p.digest + "\n", nil
	}, psql)
	p.Answer(func(c modules.Command) (string, error) {
		if p.refuses && c.Argv[4] == "6000" {
			return "", fake.Exit(1, "connection refused")
		}
		p.reconnected = append(p.reconnected, c.Argv[3]+":"+c.Argv[4])
		return "", nil
	}, program.ArgvNow(context.Background(), p.Host, pooler.Reconnect())...)
	return p
}

func (p *pooling) reconnect(t *testing.T, c roletest.Cluster, host string) (*roletest.Steps, error) {
	t.Helper()
	p.reconnected = nil
	target, steps := c.Target(t, host, "pgbouncer", p.Host, false)
	return steps, c.Action(t, host, "pgbouncer", "reconnect").Do(t.Context(), target)
}

func TestChangedSettingsReachClients(t *testing.T) {
	const one, both = "/run/pgbouncer:6432", "/run/pgbouncer:6432 /run/pgbouncer-process-2:6000"
	for host, c := range map[string]roletest.Cluster{"db1": newInventory("", ""), "lb1": inFront(t, password)} {
		p := newPooling()
		for _, run := range []struct {
			name, digest string
			fails        bool
			reconnected  string
			changes      int
		}{
			{name: "the first run", digest: "a", reconnected: both},
			{name: "the second", digest: "a"},
			{name: "other settings", digest: "b", reconnected: both, changes: 1},
			{name: "the same again", digest: "b"},
			{name: "a run that ends halfway", digest: "c", fails: true, reconnected: one},
			{name: "the run after it", digest: "c", reconnected: both, changes: 1},
			{name: "the server does not answer", reconnected: both},
			{name: "it answers again", digest: "c", reconnected: both},
			{name: "the last run", digest: "c"},
		} {
			p.digest, p.refuses = run.digest, run.fails
			steps, err := p.reconnect(t, c, host)
			if (err != nil) != run.fails {
				t.Fatalf("%s, %s: %v", host, run.name, err)
			}
			if got := strings.Join(p.reconnected, " "); got != run.reconnected || len(steps.Changed()) != run.changes {
				t.Errorf("%s, %s: reconnected %q\n%s", host, run.name, got, steps)
			}
		}
	}
}

// The password is in a file for as long as psql needs it, and goes only to the cluster's leader.
func TestABalancerQueriesTheLeader(t *testing.T) {
	p := newPooling()
	p.digest = "a"
	if _, err := p.reconnect(t, inFront(t, `password: '0123456789ab\c:d'`), "lb1"); err != nil {
		t.Fatal(err)
	}
	if want := `*:*:postgres:pgbouncer:0123456789ab\\c\:d` + "\n"; p.password != want || p.Content(passfile) != "" {
		t.Errorf("the passfile had %q, and has %q", p.password, p.Content(passfile))
	}
	const want = "host=10.0.0.21 port=5000 user=pgbouncer passfile=" + passfile + " sslmode=verify-full"
	if !strings.Contains(p.Log(), want) {
		t.Error(p.Log())
	}
}

func TestAPoolerThatIsDownDoesNotReconnect(t *testing.T) {
	p := &pooling{Host: fake.New()}
	if _, err := p.reconnect(t, newInventory("", ""), "db1"); err != nil {
		t.Fatal(err)
	}
	if log := p.Log(); log != "" {
		t.Error(log)
	}
}

func TestAPoolerKeepsItsConnectionsToAFullServer(t *testing.T) {
	for full, keeps := range map[string]bool{"db1": true, "db2": false} {
		c, p := newInventory("", ""), newPooling()
		target, steps := c.Target(t, "db1", "pgbouncer", p.Host, false)
		target.Controller = consult.Fake(func(context.Context, consult.Request) ([]queries.Listing, error) {
			return []queries.Listing{{Host: full, Value: map[string]string{"member": "full"}}}, nil
		})
		if err := c.Action(t, "db1", "pgbouncer", "reconnect").Do(t.Context(), target); err != nil {
			t.Fatal(err)
		}
		if (len(p.reconnected) == 0) != keeps || (len(steps.Warnings()) == 1) != keeps {
			t.Errorf("%s is full: reconnected %q, warnings %q", full, p.reconnected, steps.Warnings())
		}
	}
}
