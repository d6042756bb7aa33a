//go:build integration

package cluster

import (
	"crypto/rand"
	"encoding/csv"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// edit is a change of the inventory that stays until the end of the list.
type edit struct {
	name, group, vars string
	restarts          []string // "role on host", in any order
	bound             time.Duration
	ask               func(*testing.T, *trial) string
	want              string
}

func edits(c *trial) []edit {
	shown := func(name string) func(*testing.T, *trial) string {
		return func(t *testing.T, c *trial) string { return harness.SQL(t, c.Leader(t), "show "+name) }
	}
	return []edit{
		{name: "passwords of Patroni's roles", vars: "patroni: {superuser_password: !file secrets/new-superuser, replication_password: !file secrets/new-replication, " +
			"rewind_password: !file secrets/new-rewind, restapi_password: !file secrets/new-restapi}", ask: rewinds, want: "1",
			bound: harness.UndisturbedGap},
		{name: "clients and password of a balancer", group: "balancers",
			vars: "haproxy: {max_connections: 1500, statistics_password: !file secrets/new-haproxy}", ask: slim, want: "1500",
			bound: harness.UndisturbedGap},
		{name: "rule of pg_hba.conf", vars: "postgres: {hba: [{user: app, address: 192.0.2.0/24}]}", want: "1",
			bound: harness.UndisturbedGap, ask: func(t *testing.T, c *trial) string {
				return harness.SQL(t, c.Leader(t), "select count(*) from pg_hba_file_rules where address = '192.0.2.0'")
			}},
		{name: "ttl", vars: "patroni: {ttl: 24}", want: "ttl: 24", bound: harness.UndisturbedGap,
			ask: func(t *testing.T, c *trial) string {
				return harness.Exec(t, c.Leader(t), "sh", "-c", "patronictl -c /etc/patroni/config.yml show-config | grep ^ttl")
			}},
		{name: "flag of etcd", vars: "etcd: {quota_mb: 4096}", restarts: []string{"etcd on db1", "etcd on db2",
			"etcd on db3"}, bound: harness.UndisturbedGap, want: "1",
			ask: func(t *testing.T, c *trial) string {
				return harness.Exec(t, c.Leader(t), "grep", "--count", "4294967296", "/etc/etcd/etcd.yml")
			}},
		{name: "shared_buffers", vars: "postgres: {parameters: {shared_buffers: 160MB}}", restarts: []string{"patroni on db1", "patroni on db2", "patroni on db3"},
			bound: harness.SwitchoverGap, ask: shown("shared_buffers"), want: "160MB"},
	}
}

// changeList makes one change after the other. What the check announces is what the run does, to the step.
func changeList(t *testing.T, c *trial) {
	for _, name := range []string{"superuser", "replication", "rewind", "restapi", "haproxy"} {
		harness.WriteFile(t, filepath.Join(c.Dir, "secrets", "new-"+name), rand.Text()+"\n")
	}
	var args []string
	for _, x := range edits(c) {
		args = append(args, "-i", c.vars(t, x))
		t.Run(x.name, func(t *testing.T) { x.run(t, c, args) })
	}
	c.begin(t)
	c.site(t).Want(t, 0)
	c.end(t, "all of them taken back", harness.SwitchoverGap)
}

// vars writes the change beside the inventory, from where it reads its secrets.
func (c *trial) vars(t *testing.T, x edit) string {
	t.Helper()
	group := x.group
	if group == "" {
		group = "postgres"
	}
	path := filepath.Join(c.Dir, strings.ReplaceAll(x.name, " ", "-")+".yml")
	harness.WriteFile(t, path, fmt.Sprintf("%s:\n  vars:\n    %s\n", group, x.vars))
	return path
}

func (x edit) run(t *testing.T, c *trial, args []string) {
	c.begin(t)
	units, started := c.Invocations(t), c.PostmasterStartTimes(t)
	plan, r := runAnnounced(t, c.Cluster, args...)
	c.truth(t, r)
	slices.Sort(plan)
	if !slices.Equal(plan, x.restarts) {
		t.Errorf("announced are %q, want %q", plan, x.restarts)
	}
	var done []string
	for _, unit := range harness.RestartedUnits(units, c.Invocations(t)) {
		host, name, _ := strings.Cut(strings.TrimSuffix(unit, ".service"), " ")
		done = append(done, name+" on "+host)
	}
	for host, time := range c.PostmasterStartTimes(t) {
		if started[host] != time {
			done = append(done, "patroni on "+host)
		}
	}
	if slices.Sort(done); !slices.Equal(done, x.restarts) {
		t.Errorf("restarted were %q, want %q", done, x.restarts)
	}
	if got := x.ask(t, c); got != x.want {
		t.Errorf("runs with %q, want %q", got, x.want)
	}
	c.end(t, x.name, x.bound, args...)
}

// rewinds logs in with the new password as pg_rewind does.
func rewinds(t *testing.T, c *trial) string {
	password, err := c.Secret("new-rewind")
	harness.Must(t, err)
	return harness.Exec(t, findReplica(t, c.Cluster), "env", "PGPASSWORD="+password, "psql", "-XAtqc", "select 1",
		"host="+c.Leader(t).Address.String()+" user=rewind_user dbname=postgres")
}

// slim is how many clients the port for writes takes, by the statistics that the new password opens.
func slim(t *testing.T, c *trial) string {
	password, err := c.Secret("new-haproxy")
	harness.Must(t, err)
	return statistic(t, c.Balancers()[0], password, "writes", "FRONTEND", "slim")
}

// statistic is a column of HAProxy's statistics.
func statistic(t *testing.T, h *lab.Host, password, proxy, server, column string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+h.Address.String()+":7000/;csv", nil)
	harness.Must(t, err)
	request.SetBasicAuth("pgrun", password)
	response, err := http.DefaultClient.Do(request)
	harness.Must(t, err)
	defer response.Body.Close()
	rows, err := csv.NewReader(response.Body).ReadAll()
	harness.Must(t, err)
	i := slices.Index(rows[0], column)
	for _, row := range rows {
		if row[0] == proxy && row[1] == server && i >= 0 {
			return row[i]
		}
	}
	t.Fatalf("no %s of %s %s in %q", column, proxy, server, rows)
	return ""
}
