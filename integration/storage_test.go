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

const (
	walDir    = "wal_dir: /srv/wal"
	fastSpace = "tablespaces: [{name: fast, location: /srv/fast/main, owner: app}]"
)

// stored is a cluster of two whose section postgres a test changes.
type stored struct {
	*cluster
	inventory string
}

func storing(t *testing.T, name string) stored {
	t.Helper()
	c := hosts(t, lab.Config{Name: name, Ready: true, Hosts: []string{"db1", "db2", "vote1"}})
	text, _, _ := strings.Cut(string(read(t, "../playbooks/examples/bare-minimum.yml")), "  hosts:\n")
	text = strings.Replace(text, "    patroni:\n", "    patroni:\n      synchronous_mode: off\n", 1)
	must(t, c.Describe(t.Context(), binary(t), text+`    pgbackrest: {cipher_pass: !file secrets/backups}
  hosts:
    vote1: {ansible_host: 10.0.0.31}
  children:
    etcd: {hosts: {vote1: {}}}
    backup: {hosts: {vote1: {}}}
    postgres:
      hosts:
        db1: {ansible_host: 10.0.0.11}
        db2: {ansible_host: 10.0.0.12}
`))
	return stored{c, string(read(t, c.Inventory()))}
}

// says adds keys to the section postgres.
func (s stored) says(t *testing.T, keys ...string) {
	t.Helper()
	const section = "\n    postgres:\n"
	write(t, s.Inventory(), strings.Replace(s.inventory, section, section+"      "+strings.Join(keys, "\n      ")+"\n", 1))
}

func (s stored) run(t *testing.T, playbook string, args ...string) result {
	t.Helper()
	return pgrun(t, append([]string{playbook, "-i", s.Inventory()}, args...)...)
}

func (s stored) replica(t *testing.T) *lab.Host {
	t.Helper()
	leader := s.leader(t)
	return slices.DeleteFunc(s.Databases(), func(h *lab.Host) bool { return h.Name == leader.Name })[0]
}

func (s stored) data() string { return "/var/lib/postgresql/" + s.Postgres() + "/minimum" }

func (s stored) wal() string { return "/srv/wal/" + s.Postgres() + "/minimum" }

// step goes on after a failure, and shows the members' logs then.
func (s stored) step(t *testing.T, name string, do func(*testing.T)) {
	t.Helper()
	if t.Run(name, do) {
		return
	}
	for _, h := range s.Databases() {
		t.Logf("%s:\n%s\n%s", h.Name, on(t, h, "journalctl", "-u", "patroni", "-u", "pgrun-restore", "-o", "cat", "-n", "30"),
			on(t, h, "find", "/srv", "/var/lib/postgresql", "-maxdepth", "3", "-not", "-path", "*/minimum*/*"))
	}
}

// has holds when both members answer a query alike, and keep their WAL and tablespaces in place.
func (s stored) has(t *testing.T, query, want string) {
	t.Helper()
	s.whole(t, 2*time.Minute)
	for _, h := range s.Databases() {
		eventually(t, 30*time.Second, func(ctx context.Context) error {
			out, err := h.Feed(ctx, strings.NewReader(query), "runuser", "-u", "postgres", "--", "psql", "-XAtq", "app")
			if err != nil || strings.TrimSpace(out) != want {
				return errors.Join(err, errors.New(h.Name+" has "+out+", want "+want))
			}
			return nil
		})
		if is := on(t, h, "readlink", "-f", s.data()+"/pg_wal"); is != s.wal() {
			t.Errorf("the WAL of %s is in %s", h.Name, is)
		}
		links := on(t, h, "find", s.data()+"/pg_tblspc", "-type", "l", "-printf", `%l\n`)
		if strings.Contains(links, ".restored") || strings.Contains(links, ".before-") {
			t.Errorf("the tablespaces of %s are in %s", h.Name, links)
		}
	}
}

// TestStorage moves the WAL of a cluster as the refusal says, adds tablespaces, and copies and rewinds members.
func TestStorage(t *testing.T) {
	t.Parallel()
	s := storing(t, "storage")
	s.site(t).want(t, 0)
	s.step(t, "the WAL is moved", s.movesWAL)
	s.step(t, "a tablespace", func(t *testing.T) {
		s.says(t, walDir, fastSpace)
		refused := s.site(t, "-l", s.leader(t).Name).want(t, gateRefused).says(t, "may lack that folder")
		if changes := refused.changes(); len(changes) > 0 {
			t.Errorf("the refused run changed %q", changes)
		}
		const started = "SELECT pg_postmaster_start_time()"
		leader := s.leader(t)
		before := sql(t, leader, started)
		s.site(t, "--check").want(t, wouldChange)
		s.site(t).want(t, 0)
		if sql(t, leader, started) != before {
			t.Error("the leader was restarted")
		}
		s.site(t).unchanged(t, len(s.Hosts))
		app(t, s.leader(t), "CREATE TABLE a TABLESPACE fast AS SELECT generate_series(1, 1000)")
		s.has(t, "SELECT count(*) FROM a", "1000")
		s.run(t, "backup-verify.yml").want(t, 0)
	})
	s.step(t, "a tablespace made by hand", s.byHand)
	s.step(t, "a copy that was cut short", s.halfCopied)
	s.step(t, "a rewind", func(t *testing.T) {
		leader, replica := s.leader(t), s.replica(t)
		stream := []string{"INPUT", "!", "-i", "lo", "-p", "tcp", "--sport=5432", "-j", "DROP"}
		must(t, replica.Iptables(t.Context(), append([]string{"-I"}, stream...)...))
		app(t, leader, "INSERT INTO a SELECT generate_series(1, 10)")
		on(t, leader, "systemctl", "kill", "--signal=KILL", "patroni")
		on(t, leader, "systemctl", "stop", "patroni")
		eventually(t, 90*time.Second, func(context.Context) error {
			if sql(t, replica, "SELECT pg_is_in_recovery()") != "f" {
				return errors.New("it does not lead")
			}
			return nil
		})
		must(t, replica.Iptables(t.Context(), append([]string{"-D"}, stream...)...))
		on(t, leader, "systemctl", "start", "patroni")
		s.has(t, "SELECT count(*) FROM a", "1000")
		on(t, leader, "journalctl", "--unit=patroni", "--grep=pg_rewind: Done")
	})
}

func (s stored) movesWAL(t *testing.T) {
	s.says(t, walDir)
	const begins = "systemctl stop patroni && "
	refused := s.site(t).want(t, gateRefused).says(t, "pgrun moves no WAL")
	_, steps, _ := strings.Cut(strings.ReplaceAll(refused.stdout, `\u0026`, "&"), begins)
	steps, _, _ = strings.Cut(steps, "`")
	on(t, s.replica(t), "sh", "-c", begins+steps)
	s.whole(t, time.Minute)
	s.run(t, "switchover.yml").want(t, 0)
	on(t, s.replica(t), "sh", "-c", begins+steps)
	s.has(t, "SELECT 1", "1")
}

// byHand has a replica stop for want of a folder. Its copy comes from the backup, and then from the leader.
func (s stored) byHand(t *testing.T) {
	leader, replica := s.leader(t), s.replica(t)
	on(t, leader, "install", "-d", "-o", "postgres", "/srv/hand/x")
	on(t, replica, "touch", "/srv/hand")
	sql(t, leader, "CREATE TABLESPACE hand LOCATION '/srv/hand/x'")
	sql(t, leader, "GRANT CREATE ON TABLESPACE hand TO app")
	app(t, leader, "CREATE TABLE b TABLESPACE hand AS SELECT generate_series(1, 500)")
	s.run(t, "reinit.yml", "-e", "host="+replica.Name).want(t, gateRefused).says(t, "/srv/hand is not a folder")
	on(t, replica, "test", "-f", s.data()+"/global/pg_control")
	on(t, replica, "rm", "/srv/hand")
	s.run(t, "reinit.yml", "-e", "host="+replica.Name).want(t, 0)
	s.has(t, "SELECT count(*) FROM b", "500")
	on(t, replica, "journalctl", "--unit=patroni", "--grep=created using from_backup")

	// The host is as a new one, and the backup cannot be read.
	on(t, replica, "systemctl", "stop", "patroni")
	on(t, replica, "rm", "-rf", s.data(), "/srv/hand", "/srv/fast")
	s.site(t).want(t, gateRefused).says(t, s.wal()+" on "+replica.Name+" is not empty")
	on(t, replica, "rm", "-rf", "/srv/wal")
	on(t, replica, "chmod", "0644", "/etc/pgbackrest/copy-replica")
	s.site(t, "-t", "postgres,patroni").want(t, 0)
	s.has(t, "SELECT count(*) FROM b", "500")
}

// halfCopied leaves a replica as pg_basebackup does: the tablespaces come first, their links and pg_control last.
func (s stored) halfCopied(t *testing.T) {
	replica := s.replica(t)
	on(t, replica, "systemctl", "stop", "patroni")
	on(t, replica, "find", s.data()+"/pg_tblspc", s.data()+"/global/pg_control", "!", "-type", "d", "-delete")
	on(t, replica, "systemctl", "start", "patroni")
	eventually(t, 2*time.Minute, func(context.Context) error {
		if r := pgrun(t, "status", "-i", s.Inventory()); !strings.Contains(r.stdout, "reinit.yml -e host="+replica.Name) {
			return errors.New(r.stdout)
		}
		return nil
	})
	s.run(t, "reinit.yml", "-e", "host="+replica.Name).want(t, 0)
	s.has(t, "SELECT count(*) FROM b", "500")
}

// TestStorageIsRestored restores a cluster with a WAL folder and tablespaces, one of them younger than the backup.
func TestStorageIsRestored(t *testing.T) {
	t.Parallel()
	s := storing(t, "storage-restore")
	s.says(t, walDir, fastSpace)
	s.site(t).want(t, 0)
	leader := s.leader(t)
	app(t, leader, "CREATE TABLE a TABLESPACE fast AS SELECT generate_series(1, 1000) AS n")
	early := at(time.Now())
	for _, h := range s.Databases() {
		on(t, h, "install", "-d", "-o", "postgres", "/srv/hand/x")
	}
	sql(t, leader, "CREATE TABLESPACE hand OWNER app LOCATION '/srv/hand/x'")
	app(t, leader, "CREATE TABLE b TABLESPACE hand AS SELECT generate_series(1, 500) AS n")
	moment := at(time.Now())
	app(t, leader, "INSERT INTO a SELECT generate_series(1, 1000); INSERT INTO b SELECT generate_series(1, 500)")
	sql(t, leader, "CHECKPOINT")
	const rows = "SELECT (SELECT count(*) FROM a), (SELECT count(*) FROM b)"

	s.step(t, "undo", func(t *testing.T) {
		s.halfSwapped(t, moment)
		s.run(t, "restore-undo.yml").want(t, 0)
		s.has(t, rows, "2000|1000")
		s.leaves(t, "*.restored", 0)
		s.leaves(t, "*.before-*", 0)
	})
	s.step(t, "restore", func(t *testing.T) {
		s.halfSwapped(t, moment)
		s.run(t, "restore.yml", "-e", "consent=minimum", "-e", moment).want(t, 0).says(t, "/srv/hand/x.before-")
		s.has(t, rows, "1000|500")
		s.leaves(t, "*.restored", 0)
		s.leaves(t, "*.before-*", 3)
		s.formerHas(t, s.replica(t), rows, "2000|1000")
		s.site(t).unchanged(t, len(s.Hosts))
	})
	s.step(t, "before a tablespace", func(t *testing.T) {
		s.run(t, "restore.yml", "-e", "consent=minimum", "-e", early, "-e", "keep=leader").want(t, 0)
		s.has(t, "SELECT count(*), to_regclass('b') FROM a", "1000|")
		if kept := on(t, s.replica(t), "find", "/srv", "-name", "*.before-*"); len(strings.Fields(kept)) != 3 {
			t.Errorf("the replica keeps %s, want only the folders of the first restore", kept)
		}
	})
	s.step(t, "all that was archived", func(t *testing.T) {
		app(t, s.leader(t), "INSERT INTO a VALUES (0)")
		s.run(t, "restore.yml", "-e", "consent=minimum", "-e", "latest=true").want(t, 0)
		s.has(t, "SELECT count(*) FROM a", "1001")
	})
}

// halfSwapped has a restore fail when its tablespaces are in their place, and its WAL is not.
func (s stored) halfSwapped(t *testing.T, moment string) {
	t.Helper()
	leader, wal := s.leader(t), s.wal()+".restored"
	s.killedAt(t, "members stop begins", moment)
	s.unlocked(t)
	on(t, leader, "mount", "--bind", wal, wal) // so it cannot be renamed
	defer on(t, leader, "umount", wal)
	s.run(t, "restore.yml", "-e", "consent=minimum", "-e", moment).want(t, 2).says(t, "busy")
}

// leaves counts the folders of a restore that each member has outside its data.
func (s stored) leaves(t *testing.T, pattern string, want int) {
	t.Helper()
	for _, h := range s.Databases() {
		if got := on(t, h, "find", "/srv", "-name", pattern); len(strings.Fields(got)) != want {
			t.Errorf("%s has %q, want %d like %s", h.Name, got, want, pattern)
		}
	}
}

// formerHas starts the data that a restore has kept aside.
func (s stored) formerHas(t *testing.T, h *lab.Host, query, want string) {
	t.Helper()
	former := on(t, h, "find", "/var/lib/postgresql", "-maxdepth", "2", "-name", "*.before-*")
	asPostgres := func(argv ...string) string {
		return on(t, h, append([]string{"runuser", "-u", "postgres", "--"}, argv...)...)
	}
	control := "/usr/lib/postgresql/" + s.Postgres() + "/bin/pg_ctl"
	asPostgres(control, "start", "-D", former, "-l", "/tmp/former.log", "-o", "-p 5440 -c listen_addresses= "+
		"-c primary_conninfo= -c restore_command= -c archive_mode=off -c recovery_target_timeline=current")
	defer asPostgres(control, "stop", "-D", former)
	if got := asPostgres("psql", "-XAtq", "-p", "5440", "-c", query, "app"); got != want {
		t.Errorf("the former data of %s has %s, want %s", h.Name, got, want)
	}
}
