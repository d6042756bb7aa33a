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

// inventoryEdit is an inventory change that stays in effect until the end of the list.
type inventoryEdit struct {
	name, group, vars string
	restarts          []string // "role on host", in any order
	bound             time.Duration
	query             func(*testing.T, *faultLab) string
	want              string
}

func inventoryEdits(c *faultLab) []inventoryEdit {
	shown := func(name string) func(*testing.T, *faultLab) string {
		return func(t *testing.T, c *faultLab) string { return harness.SQL(t, c.Leader(t), "show "+name) }
	}
	return []inventoryEdit{
		{name: "passwords of Patroni's roles", vars: "patroni: {superuser_password: !file secrets/new-superuser, " +
			"replication_password: !file secrets/new-replication, " +
			"rewind_password: !file secrets/new-rewind, restapi_password: !file secrets/new-restapi}", query: loginAsRewindUser,
			want:  "1",
			bound: harness.UndisturbedGap},
		{name: "clients and password of a balancer", group: "balancers",
			vars: "haproxy: {max_connections: 1500, statistics_password: !file secrets/new-haproxy}", query: querySessionLimit,
			want:  "1500",
			bound: harness.UndisturbedGap},
		{name: "rule of pg_hba.conf", vars: "postgres: {hba: [{user: app, address: 192.0.2.0/24}]}", want: "1",
			bound: harness.UndisturbedGap, query: func(t *testing.T, c *faultLab) string {
				return harness.SQL(t, c.Leader(t), "select count(*) from pg_hba_file_rules where address = '192.0.2.0'")
			}},
		{name: "ttl", vars: "patroni: {ttl: 24}", want: "ttl: 24", bound: harness.UndisturbedGap,
			query: func(t *testing.T, c *faultLab) string {
				return harness.Exec(t, c.Leader(t), "sh", "-c", "patronictl -c /etc/patroni/config.yml show-config | grep ^ttl")
			}},
		{name: "flag of etcd", vars: "etcd: {quota_mb: 4096}", restarts: []string{"etcd on db1", "etcd on db2",
			"etcd on db3"}, bound: harness.UndisturbedGap, want: "1",
			query: func(t *testing.T, c *faultLab) string {
				return harness.Exec(t, c.Leader(t), "grep", "--count", "4294967296", "/etc/etcd/etcd.yml")
			}},
		{name: "shared_buffers", vars: "postgres: {parameters: {shared_buffers: 160MB}}", restarts: []string{"patroni on db1",
			"patroni on db2", "patroni on db3"},
			bound: harness.SwitchoverGap, query: shown("shared_buffers"), want: "160MB"},
	}
}

// applyEdits applies the edits one after another. Each run must change exactly the steps that --check announced.
func applyEdits(t *testing.T, c *faultLab) {
	for _, name := range []string{"superuser", "replication", "rewind", "restapi", "haproxy"} {
		harness.WriteFile(t, filepath.Join(c.Dir, "secrets", "new-"+name), rand.Text()+"\n")
	}
	var args []string
	for _, x := range inventoryEdits(c) {
		args = append(args, "-i", c.writeVars(t, x))
		t.Run(x.name, func(t *testing.T) { x.runCase(t, c, args) })
	}
	c.beginFault(t)
	c.runSite(t).Want(t, 0)
	c.endFault(t, "all edits reverted", harness.SwitchoverGap)
}

// writeVars writes the edit next to the inventory, so that the relative paths of its secrets resolve.
func (c *faultLab) writeVars(t *testing.T, x inventoryEdit) string {
	t.Helper()
	group := x.group
	if group == "" {
		group = "postgres"
	}
	path := filepath.Join(c.Dir, strings.ReplaceAll(x.name, " ", "-")+".yml")
	harness.WriteFile(t, path, fmt.Sprintf("%s:\n  vars:\n    %s\n", group, x.vars))
	return path
}

func (x inventoryEdit) runCase(t *testing.T, c *faultLab, args []string) {
	c.beginFault(t)
	units, started := c.Invocations(t), c.PostmasterStartTimes(t)
	plan, r := runAnnounced(t, c.Cluster, args...)
	c.verifySuccess(t, r)
	slices.Sort(plan)
	if !slices.Equal(plan, x.restarts) {
		t.Errorf("announced restarts: %q, want %q", plan, x.restarts)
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
		t.Errorf("actual restarts: %q, want %q", done, x.restarts)
	}
	if got := x.query(t, c); got != x.want {
		t.Errorf("runs with %q, want %q", got, x.want)
	}
	c.endFault(t, x.name, x.bound, args...)
}

// loginAsRewindUser logs in with the new password, as pg_rewind would.
func loginAsRewindUser(t *testing.T, c *faultLab) string {
	password, err := c.Secret("new-rewind")
	harness.Must(t, err)
	return harness.Exec(t, findReplica(t, c.Cluster), "env", "PGPASSWORD="+password, "psql", "-XAtqc", "select 1",
		"host="+c.Leader(t).Address.String()+" user=rewind_user dbname=postgres")
}

// querySessionLimit reads the write port's session limit from HAProxy's statistics, using the new password.
func querySessionLimit(t *testing.T, c *faultLab) string {
	password, err := c.Secret("new-haproxy")
	harness.Must(t, err)
	return readStatistic(t, c.Balancers()[0], password, "writes", "FRONTEND", "slim")
}

// readStatistic returns one value of HAProxy's statistics.
func readStatistic(t *testing.T, h *lab.Host, password, proxy, server, column string) string {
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
