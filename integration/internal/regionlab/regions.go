//go:build integration

package regionlab

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/cloud"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// SwitchoverGap is the budget for the write outage of a switchover between regions.
const SwitchoverGap = 15 * time.Second

// Regions is the two-regions example in a lab, with a 50 ms round trip between paris and milan.
type Regions struct {
	*harness.Cluster
	Sides   map[string]*harness.Cluster
	Clients *harness.Clients // nil without balancers
}

// Start creates the lab. paris and milan list the hosts of each region; the example's other hosts are omitted.
func Start(t *testing.T, config lab.Config, paris, milan string) *Regions {
	t.Helper()
	config.Hosts, config.Devices = strings.Fields(paris+" "+milan+" router"), []string{"/dev/net/tun"}
	r := &Regions{Cluster: harness.StartLab(t, config), Sides: map[string]*harness.Cluster{}}
	for name, names := range map[string]string{"paris": paris, "milan": milan} {
		side := *r.Lab
		side.Hosts = slices.DeleteFunc(slices.Clone(r.Hosts), func(h *lab.Host) bool {
			return !slices.Contains(strings.Fields(names), h.Name)
		})
		r.Sides[name] = &harness.Cluster{Lab: &side}
		harness.Must(t, os.Mkdir(filepath.Join(r.Dir, name), 0o700))
		harness.Run(t, "init", filepath.Join(r.Dir, name, "starter.yml")).Want(t, 0)
	}
	harness.Must(t, cloud.Apart(t.Context(), r.Host("router"), 50*time.Millisecond, r.Sides["paris"].Hosts,
		r.Sides["milan"].Hosts))
	harness.Must(t, r.Describe(t.Context(), harness.Binary(t), r.exampleInventory(t)))
	if r.Host("lb1") != nil {
		r.Clients = r.StartClients(t)
	}
	return r
}

func (r *Regions) exampleInventory(t *testing.T) string {
	text := harness.PostponeBackups(harness.ReadExample(t, "two-regions"))
	text = strings.ReplaceAll(text, `"db[1:6]": {}`, "db1: {}, db2: {}, db3: {}, db4: {}, db5: {}, db6: {}")
	for _, name := range strings.Fields("db1 db2 db3 db4 db5 db6 lb1 lb2 backup1 backup2") {
		if r.Host(name) == nil {
			text = regexp.MustCompile(`(?m)^ +`+name+`: \{ansible_host.*\n|\b`+name+`: \{\}(, )?`).ReplaceAllString(text, "")
		}
	}
	if r.Host("db3") == nil { // two etcd members tolerate no more failures than one
		text = regexp.MustCompile(`etcd:\n +hosts: .*`).ReplaceAllString(text, "etcd:\n      hosts: {db1: {}, db4: {}}")
	}
	return text
}

func (r *Regions) Args(playbook string, more ...string) []string {
	return append([]string{playbook, "-i", r.Inventory()}, more...)
}

func (r *Regions) Run(t *testing.T, playbook string, more ...string) harness.Result {
	t.Helper()
	return harness.Run(t, r.Args(playbook, more...)...)
}

func (r *Regions) HostCount() int { return len(r.Hosts) - 1 }

// AppEndpointOf returns an endpoint that lists the poolers of these regions, or their members if they have no poolers.
// It trusts the CAs of all of them.
func (r *Regions) AppEndpointOf(t *testing.T, sides ...string) client.Endpoint {
	var addresses []string
	var caCerts []byte
	for _, name := range sides {
		side, port := r.Sides[name].Balancers(), 6432
		if len(side) == 0 {
			side, port = r.Sides[name].Databases(), 5432
		}
		for _, h := range side {
			addresses = append(addresses, fmt.Sprintf("%s:%d", h.Address, port))
		}
		caCerts = append(caCerts, harness.ReadFile(t, filepath.Join(r.Dir, name, "ca.crt"))...)
	}
	root := filepath.Join(t.TempDir(), "both.crt")
	harness.WriteFile(t, root, string(caCerts))
	password, err := r.Secret("app")
	harness.Must(t, err)
	return client.Endpoint{Password: password, Patience: 2 * harness.MaxHold, URI: "postgresql://app@" +
		strings.Join(addresses, ",") + "/app?target_session_attrs=read-write&sslmode=verify-full&sslrootcert=" + root}
}

func (r *Regions) StartWriting(t *testing.T, table string) *harness.Traffic {
	t.Helper()
	return harness.WriteTo(t, r.AppEndpointOf(t, "paris", "milan"), table)
}

// AwaitStandbyLeader waits until a region has a standby leader and all its members are streaming.
func (r *Regions) AwaitStandbyLeader(t *testing.T, side string) (leader *lab.Host) {
	t.Helper()
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		members, err := r.Sides[side].Members(ctx)
		if err != nil {
			return err
		}
		at := slices.IndexFunc(members, func(m lab.Member) bool { return m.Role == "standby_leader" })
		if at < 0 || len(members) != len(r.Sides[side].Databases()) ||
			slices.ContainsFunc(members, func(m lab.Member) bool { return m.State != "streaming" }) {
			return fmt.Errorf("%s is not streaming: %+v", side, members)
		}
		leader = r.Sides[side].Host(members[at].Name)
		return nil
	})
	return leader
}

// CheckFollows checks that the primary cluster has a leader, the standby cluster streams from it, and a run changes
// nothing.
func (r *Regions) CheckFollows(t *testing.T, standby, primary string) {
	t.Helper()
	r.Sides[primary].AwaitMembers(t, time.Minute)
	r.AwaitStandbyLeader(t, standby)
	r.Site(t).WantUnchanged(t, r.HostCount())
	r.Run(t, "status").Want(t, 0).WantOutput(t, "standby leader")
}

// CheckClientRouting tests the connection strings that pgrun connect prints for writers and for readers.
func (r *Regions) CheckClientRouting(t *testing.T) {
	t.Helper()
	if r.Clients == nil {
		return
	}
	r.Clients.Connect(t).WantWriteFromAll(t)
	r.Clients.Connect(t, "--replica").WantAnswerFromAll(t, "SELECT current_database()::text", "app")
}

// FreezeAtShutdown suspends the standby leader's replay once a running switchover has passed its gates, and before
// the source has written its shutdown checkpoint.
func FreezeAtShutdown(t *testing.T, source, standby *lab.Host) (thaw func()) {
	t.Helper()
	const find = "SELECT pid FROM pg_stat_activity WHERE backend_type = "
	// A shutdown waits for the launcher before its checkpoint, and no gate needs that process.
	launcher := harness.SQL(t, source, find+"'logical replication launcher'")
	harness.Exec(t, source, "kill", "-STOP", launcher)
	startup := harness.SQL(t, standby, find+"'startup'")
	harness.Exec(t, source, "timeout", "120", "sh", "-c", `until grep -q stopping "$0"; do sleep 0.1; done`,
		harness.SQL(t, source, "SHOW data_directory")+"/postmaster.pid")
	harness.Exec(t, standby, "kill", "-STOP", startup)
	harness.Exec(t, source, "kill", "-CONT", launcher)
	return func() { harness.Exec(t, standby, "kill", "-CONT", startup) }
}
