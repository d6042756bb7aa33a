//go:build integration

package members

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// membership is a cluster of four members from which hosts are removed, and which one of them rejoins.
type membership struct {
	*harness.Cluster
	leaving *lab.Host // the synchronous replica
}

// TestMembers tests changes of the cluster's membership. It uses four hosts, so that three are left when one is
// removed.
func TestMembers(t *testing.T) {
	t.Parallel()
	m := &membership{Cluster: harness.StartLab(t, lab.Config{Name: "members", Ready: true, Hosts: []string{"db1", "db2",
		"db3", "db4", "lb1"}})}
	m.editInventory(t, "inventory.yml", "rto: fast", "rto: fast\n          synchronous_mode: on")
	for _, step := range []struct {
		name string
		do   func(*testing.T)
	}{
		{"first run", m.firstRun},
		{"two hosts swapped their addresses", m.swapAddresses},
		{"another name, another version", m.changeIdentity},
		{"a host that is not in the inventory", m.omitMember},
		{"removed", m.removeSyncReplica},
		{"leader killed without it", m.leaderKilled},
		{"added again", m.addAgain},
		{"permanently lost", m.removeDeadHost},
	} {
		if !t.Run(step.name, step.do) {
			return // the later steps depend on this one
		}
	}
}

// editInventory writes a copy of the lab's inventory with strings replaced, and returns its path.
func (m *membership) editInventory(t *testing.T, name string, pairs ...string) string {
	t.Helper()
	text, err := os.ReadFile(m.Inventory())
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(m.Dir, name)
	harness.WriteFile(t, path, strings.NewReplacer(pairs...).Replace(string(text)))
	return path
}

// inventoryWithout writes the inventory without h, and returns its path.
func (m *membership) inventoryWithout(t *testing.T, h *lab.Host) string {
	return m.editInventory(t, "without.yml", fmt.Sprintf("    %s: {ansible_host: %s}\n", h.Name, h.Address), "",
		"        "+h.Name+": {}\n", "")
}

func (m *membership) runPlaybook(t *testing.T, name, inventory string, args ...string) harness.Result {
	t.Helper()
	return harness.Run(t, append([]string{name, "-i", inventory, "--output", "json"}, args...)...)
}

func (m *membership) firstRun(t *testing.T) {
	m.Site(t).Want(t, 0)
	m.Site(t).WantUnchanged(t, len(m.Hosts))
	m.leaving = m.awaitSyncReplica(t)
}

func (m *membership) awaitSyncReplica(t *testing.T) *lab.Host {
	t.Helper()
	name := ""
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		members, err := m.Members(ctx)
		for _, member := range members {
			if member.Role == "sync_standby" {
				name = member.Name
			}
		}
		if err == nil && name == "" {
			err = fmt.Errorf("no synchronous standby: %+v", members)
		}
		return err
	})
	return m.Host(name)
}

// fileDigests returns the digests of the files that a refused run must not touch.
func (m *membership) fileDigests(t *testing.T) map[string]string {
	t.Helper()
	sums := map[string]string{}
	for _, h := range m.Hosts {
		sums[h.Name] = harness.Exec(t, h, "sh", "-c", "find /etc /var/lib/etcd -maxdepth 2 -type f -newer /etc/hostname | "+
			"sort | xargs -r sha256sum; ls /var/lib/etcd /usr/lib/postgresql 2>/dev/null; true")
	}
	return sums
}

// wantRefused runs a playbook that must be refused before it changes anything.
func (m *membership) wantRefused(t *testing.T, playbook, inventory string, messages ...string) {
	t.Helper()
	files, units := m.fileDigests(t), m.Invocations(t)
	r := m.runPlaybook(t, playbook, inventory).Want(t, harness.ExitRefused)
	for _, text := range messages {
		r.WantOutput(t, text)
	}
	if changes := r.Changes(); len(changes) > 0 {
		t.Errorf("it changed %q", changes)
	}
	if now := m.fileDigests(t); !maps.Equal(now, files) {
		t.Errorf("files differ: before %v, now %v", files, now)
	}
	m.WantNoRestarts(t, units)
	t.Logf("measured: refused after %.1f s", r.Took.Seconds())
}

func (m *membership) swapAddresses(t *testing.T) {
	a, b := m.Host("db1").Address.String(), m.Host("db2").Address.String()
	m.wantRefused(t, "site.yml", m.editInventory(t, "swapped.yml", "{ansible_host: "+a+"}", "{ansible_host: "+b+"}",
		"{ansible_host: "+b+"}", "{ansible_host: "+a+"}"),
		"two hosts have swapped their addresses, or one was renamed")
}

func (m *membership) changeIdentity(t *testing.T) {
	m.wantRefused(t, "site.yml", m.editInventory(t, "renamed.yml", "cluster: {name: "+m.Name, "cluster: {name: other"),
		"cluster.name cannot be changed once the cluster exists")
	m.wantRefused(t, "site.yml", m.editInventory(t, "major.yml", "postgres_version: "+m.Postgres(),
		"postgres_version: 16"), "cluster.postgres_version is 16, but this host's data in ")
}

func (m *membership) omitMember(t *testing.T) {
	inventory := m.inventoryWithout(t, m.leaving)
	for _, playbook := range []string{"site.yml", "rolling-upgrade.yml"} {
		m.wantRefused(t, playbook, inventory, m.leaving.Name+" (http://"+m.leaving.Address.String()+":2380) is a member",
			"bring "+m.leaving.Name+" back into the inventory", "pgrun remove-node.yml -e host="+m.leaving.Name)
	}
	m.runPlaybook(t, "remove-node.yml", inventory).Want(t, harness.ExitBadInput).WantOutput(t, "-e host=NAME")
}

func (m *membership) runRemoveNode(t *testing.T, inventory string, h *lab.Host) harness.Result {
	t.Helper()
	return m.runPlaybook(t, "remove-node.yml", inventory, "-e", "host="+h.Name)
}

func (m *membership) removeSyncReplica(t *testing.T) {
	// The run cannot stop the host's Patroni while the inventory lacks its address.
	m.runRemoveNode(t, m.inventoryWithout(t, m.leaving), m.leaving).Want(t, harness.ExitRefused).WantOutput(t,
		"Patroni runs on "+m.leaving.Name+
			" and renews its key")
	data := harness.Exec(t, m.leaving, "sh", "-c", "ls -d /var/lib/postgresql/*/*/global/pg_control "+
		"/var/lib/etcd/*/member")
	w := m.StartWriting(t, "removal")
	r := m.runRemoveNode(t, m.Inventory(), m.leaving).Want(t, 0)
	w.Finish(t, "removal of the synchronous standby", 10*time.Second)
	t.Logf("measured: removed after %.1f s", r.Took.Seconds())
	r.WantOutput(t, "the data stays in").WantOutput(t, "still in the inventory")
	for _, unit := range []string{"patroni", "etcd"} {
		if state := harness.Exec(t, m.leaving, "sh", "-c", "systemctl is-active "+unit+"; systemctl is-enabled "+unit+
			"; true"); state != "inactive\ndisabled" {
			t.Errorf("%s: %s", unit, state)
		}
	}
	if now := harness.Exec(t, m.leaving, "sh", "-c", "ls -d /var/lib/postgresql/*/*/global/pg_control "+
		"/var/lib/etcd/*/member"); now != data {
		t.Errorf("its data was %s and is %s", data, now)
	}
	m.wantGone(t, m.leaving)
	for _, inventory := range []string{m.Inventory(), m.inventoryWithout(t, m.leaving)} {
		if changes := m.runRemoveNode(t, inventory, m.leaving).Want(t, 0).Changes(); len(changes) > 0 {
			t.Errorf("a second run changes %q", changes)
		}
	}
	m.runPlaybook(t, "site.yml", m.inventoryWithout(t, m.leaving)).Want(t, 0)
	m.runPlaybook(t, "site.yml", m.inventoryWithout(t, m.leaving)).WantUnchanged(t, len(m.Hosts)-1)
}

// wantGone checks that h is a member of neither etcd nor Patroni. Slots are not checked: Patroni 4 keeps them for
// member_slots_ttl.
func (m *membership) wantGone(t *testing.T, h *lab.Host) {
	t.Helper()
	leader := m.Leader(t)
	list := harness.Exec(t, leader, "etcdctl", "--endpoints=http://127.0.0.1:2379", "member", "list")
	// Whole columns are compared: a member's ID is hexadecimal, and may have db1 in it.
	if strings.Contains(list, ", "+h.Name+", ") || strings.Count(list, ", started, ") != 3 ||
		strings.Contains(list, ", unstarted, ") {
		t.Errorf("members of etcd:\n%s", list)
	}
	members, err := m.Members(t.Context())
	if err != nil || slices.ContainsFunc(members, func(member lab.Member) bool { return member.Name == h.Name }) {
		t.Errorf("members of Patroni: %+v, %v", members, err)
	}
}

func (m *membership) leaderKilled(t *testing.T) {
	leader := m.Leader(t)
	bound := harness.FailoverGap
	if m.IsEtcdLeader(t, leader) {
		bound += harness.FailoverGapWithEtcd
	}
	w := m.StartWriting(t, "without")
	if err := leader.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.AwaitWrites(t, bound+10*time.Second)
	if err := m.Start(t.Context(), leader); err != nil {
		t.Fatal(err)
	}
	m.awaitMemberCount(t, 3)
	w.Finish(t, "leader killed, one host removed", bound)
}

// awaitMemberCount waits until there are exactly want members, each of them the leader or streaming.
func (m *membership) awaitMemberCount(t *testing.T, want int) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, func(ctx context.Context) error {
		members, err := m.Members(ctx)
		healthy := 0
		for _, member := range members {
			if member.State == "streaming" || member.Role == "leader" {
				healthy++
			}
		}
		if err == nil && (healthy != want || len(members) != want) {
			err = fmt.Errorf("members: %+v", members)
		}
		return err
	})
}

// addAgain adds the removed host again with its old data. etcd's data is unusable, but PostgreSQL's is reused.
func (m *membership) addAgain(t *testing.T) {
	m.Site(t).Want(t, harness.ExitRefused).WantOutput(t, "which the cluster removed")
	harness.Exec(t, m.leaving, "sh", "-c", "mv /var/lib/etcd/"+m.Name+" /var/lib/etcd/former")
	m.Site(t).Want(t, 0)
	m.awaitMemberCount(t, 4)
	m.Site(t).WantUnchanged(t, len(m.Hosts))
}

func (m *membership) removeDeadHost(t *testing.T) {
	leader := m.Leader(t)
	i := slices.IndexFunc(m.Databases(), func(h *lab.Host) bool { return h.Name != leader.Name })
	dead := m.Databases()[i]
	if err := dead.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	m.runRemoveNode(t, m.Inventory(), dead).Want(t, 0).WantOutput(t, "is unreachable (")
	m.wantGone(t, dead)
	for _, inventory := range []string{m.Inventory(), m.inventoryWithout(t, dead)} {
		if changes := m.runRemoveNode(t, inventory, dead).Want(t, 0).Changes(); len(changes) > 0 {
			t.Errorf("a second run changes %q", changes)
		}
	}
	m.runPlaybook(t, "site.yml", m.inventoryWithout(t, dead)).Want(t, 0)
	m.runPlaybook(t, "site.yml", m.inventoryWithout(t, dead)).WantUnchanged(t, len(m.Hosts)-1)
}
