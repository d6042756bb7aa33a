//go:build integration

package integration

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// asynchronous is a cluster of three whose commits wait for no replica. etcd and the repository are on vote1.
func asynchronous(t *testing.T, name string) *cluster {
	t.Helper()
	c := hosts(t, lab.Config{Name: name, Ready: true, Hosts: []string{"db1", "db2", "db3", "vote1"}})
	text, _, _ := strings.Cut(string(read(t, "../playbooks/examples/bare-minimum.yml")), "  hosts:\n")
	text = strings.Replace(text, "    patroni:\n", "    patroni:\n      synchronous_mode: off\n", 1) + `    pgbackrest: {cipher_pass: !file secrets/backups}
  hosts:
    vote1: {ansible_host: 10.0.0.31}
  children:
    etcd: {hosts: {vote1: {}}}
    backup: {hosts: {vote1: {}}}
    postgres:
      hosts:
        db1: {ansible_host: 10.0.0.11}
        db2: {ansible_host: 10.0.0.12}
        db3: {ansible_host: 10.0.0.13}
`
	must(t, c.Describe(t.Context(), binary(t), text))
	c.site(t).want(t, 0)
	return c
}

// TestUndoAfterTheRestoredDataLed loses the host that restores when it has archived a timeline of the restored data.
func TestUndoAfterTheRestoredDataLed(t *testing.T) {
	t.Parallel()
	c := asynchronous(t, "undo-led")
	leader := c.leader(t)
	app(t, leader, "CREATE TABLE former AS SELECT generate_series(1, 1000)")
	for _, h := range c.Databases() { // so that no replica gets the restored data
		must(t, leader.Iptables(t.Context(), "-I", "INPUT", "!", "-i", "lo", "-s", h.Address.String(), "-p", "tcp", "--syn", "--dport=5432", "-j", "REJECT"))
	}
	c.killedAt(t, "the others follow begins", "latest=true")
	c.keeps(t, c.Host("vote1"), sql(t, leader, "SELECT pg_walfile_name(pg_switch_wal()) FROM pg_create_restore_point('end')"), 3*time.Minute)
	history := func() string {
		return on(t, c.Host("vote1"), "runuser", "-u", "postgres", "--", "pgbackrest", "repo-get", "--stanza=minimum", "archive/minimum/"+c.Postgres()+"-1/00000002.history")
	}
	archived := history()
	c.losesForGood(t, leader)

	undo := []string{"restore-undo.yml", "-i", c.Inventory()}
	k := &killer{hit: map[string]bool{}, only: "what etcd has of the former data ends", most: 1}
	k.goesOn(t, c, undo...).want(t, 0).says(t, "loses all that clients wrote")
	next := c.leader(t)
	leadsWith(t, next, "former")
	eventually(t, 2*time.Minute, func(context.Context) error {
		if sql(t, next, "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'") != "1" {
			return errors.New("the replica does not stream")
		}
		return nil
	})
	if got := history(); got != archived {
		t.Errorf("the history in the archive is %q, and was %q", got, archived)
	}
}

// TestUndoWithoutTheLeader loses the host that restores for good, twice, while a replica lags.
func TestUndoWithoutTheLeader(t *testing.T) {
	t.Parallel()
	c := asynchronous(t, "undo")
	leader, archive := c.leader(t), c.Host("vote1")
	replicas := slices.DeleteFunc(c.Databases(), func(h *lab.Host) bool { return h.Name == leader.Name })
	undo := []string{"restore-undo.yml", "-i", c.Inventory()}

	// Without the archive, only the replica that stopped first has the rows.
	c.losesRestorer(t, leader, replicas[1], "streamed", "what etcd has of the former data ends")
	on(t, archive, "systemctl", "stop", "pgbackrest")
	pgrun(t, append(undo, "-e", "without=archive")...).want(t, 0)
	leadsWith(t, replicas[0], "streamed")
	on(t, archive, "systemctl", "start", "pgbackrest")
	c.site(t).want(t, 0)
	pgrun(t, "backup.yml", "-i", c.Inventory()).want(t, 0)

	// Only the archive has them.
	c.losesRestorer(t, replicas[0], replicas[1], "archived", "the restored data leads begins")
	on(t, archive, "systemctl", "stop", "pgbackrest")
	pgrun(t, undo...).want(t, gateRefused).says(t, "without=archive")
	on(t, archive, "systemctl", "start", "pgbackrest")
	pgrun(t, undo...).want(t, 0)
	leadsWith(t, replicas[1], "archived")
}

// losesRestorer makes a table that a replica does not get, and loses the leader at a step of a restore to the moment before.
func (c *cluster) losesRestorer(t *testing.T, leader, lags *lab.Host, table, step string) {
	t.Helper()
	stream := []string{"INPUT", "!", "-i", "lo", "-p", "tcp", "--sport=5432", "-j", "DROP"}
	must(t, lags.Iptables(t.Context(), append([]string{"-I"}, stream...)...))
	on(t, lags, "sed", "-i", "2i exit 1;", "/etc/pgbackrest/wal") // it would catch up from the archive
	before := at(time.Now())
	app(t, leader, "CREATE TABLE "+table+" AS SELECT generate_series(1, 1000)")
	c.killedAt(t, step, before)
	c.losesForGood(t, leader)
	must(t, lags.Iptables(t.Context(), append([]string{"-D"}, stream...)...))
	on(t, lags, "sed", "-i", "2d", "/etc/pgbackrest/wal")
}

// killedAt kills the controller at a step of a restore.
func (c *cluster) killedAt(t *testing.T, step, target string) {
	t.Helper()
	k := &killer{hit: map[string]bool{}, only: step}
	if r, killed := k.run(t, true, "restore.yml", "-i", c.Inventory(), "-e", "consent=minimum", "-e", target); killed == "" {
		t.Fatalf("the restore has ended: %s", last(r.stdout, 2000))
	}
}

func (c *cluster) losesForGood(t *testing.T, leader *lab.Host) {
	t.Helper()
	must(t, leader.Kill(t.Context()))
	write(t, c.Inventory(), strings.Replace(string(read(t, c.Inventory())), leader.Name+":", "# "+leader.Name+":", 1))
	c.Hosts = slices.DeleteFunc(c.Hosts, func(h *lab.Host) bool { return h.Name == leader.Name })
	c.unlocked(t)
}

func leadsWith(t *testing.T, h *lab.Host, table string) {
	t.Helper()
	if got := app(t, h, "SELECT count(*) FROM "+table+" WHERE NOT pg_is_in_recovery()"); got != "1000" {
		t.Fatalf("%s leads with %s rows of %s, want 1000", h.Name, got, table)
	}
	t.Logf("%s leads with all rows of %s", h.Name, table)
}
