//go:build integration

package reports

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/docker"
	"github.com/pgrun/pgrun/integration/internal/brokenlab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// historyEntry is a line of `pgrun history --output json`.
type historyEntry struct {
	Event, Kind, Host, From, Cause, Text string
	EarlyRelease                         string             `json:"early_release"`
	WithoutLeader                        struct{ MS int64 } `json:"without_leader"`
	Lines                                []struct{ Host, Text string }
	During, Run                          struct{ Playbook, User, Login string }
}

// incident is what happens in one subtest.
type incident struct {
	*harness.Cluster
	since  string
	leader *lab.Host // at the start
}

// TestHistory attaches to a kept lab as package brokenlab describes. That lab must come from this test.
func TestHistory(t *testing.T) {
	t.Parallel()
	c := brokenlab.StartWithEarlyFailover(t, "history")
	t.Run("Logs", func(t *testing.T) { testLogs(t, c) })
	for _, step := range []struct {
		name string
		test func(*testing.T, incident)
	}{
		{"Switchover", testSwitchover}, {"Patronictl", testPatronictl}, {"PatroniStopped", testStoppedPatroni},
		{"PatroniHung", testHungPatroni}, {"PatroniKilled", testKilledPatroni}, {"PostgresCrashed", testCrashedPostgres},
		{"SilentHost", testSilencedHost}, {"Requested", testRequestedFailover},
		{"HostLost", testLostHost}, {"HostShutDown", testShutDownHost}, {"EtcdUnreachable", testUnreachableEtcd},
		{"DiskFull", testFullDisk}, {"FailedBackup", testFailedBackup}, {"StoppedCluster", testStoppedCluster},
		{"Restore", testRestore},
	} {
		t.Run(step.name, func(t *testing.T) {
			awaitHealthy(t, c)
			step.test(t, incident{c, time.Now().UTC().Format(time.RFC3339), c.Leader(t)})
		})
	}
	awaitHealthy(t, c)
}

// readHistory returns the entries of the incident that are of one of the kinds.
func (i incident) readHistory(t *testing.T, code int, kinds ...string) (entries []historyEntry) {
	t.Helper()
	r := run(t, i.Cluster, "history", "--since", i.since, "--output", "json").Want(t, code)
	r.WantNoSecrets(t, i.Secrets(t))
	for line := range strings.Lines(r.Stdout) {
		var e historyEntry
		harness.Must(t, json.Unmarshal([]byte(line), &e))
		if slices.Contains(kinds, e.Kind) {
			entries = append(entries, e)
		}
	}
	if len(entries) == 0 {
		t.Fatalf("no entry of %q:\n%s", kinds, r.Stdout)
	}
	return entries
}

// wantChange checks the last change of leader. One of its lines must contain the quote.
func (i incident) wantChange(t *testing.T, code int, kind, cause, quote string) historyEntry {
	t.Helper()
	changes := i.readHistory(t, code, "switchover", "failover", "leader-change")
	e := changes[len(changes)-1]
	t.Logf("%s: %s; %s", e.Kind, e.Text, e.Cause)
	isQuoted := slices.ContainsFunc(e.Lines, func(l struct{ Host, Text string }) bool {
		return strings.Contains(l.Text, quote)
	})
	if e.Kind != kind || e.Cause != cause || e.From != i.leader.Name || e.Host == e.From || isQuoted != (cause != "") ||
		e.WithoutLeader.MS <= 0 {
		t.Errorf("got %+v, want a %s from %s with the cause %q and the line %q", e, kind, i.leader.Name, cause, quote)
	}
	return e
}

// wantRelease checks why the leader key was released early; "" means that it was not.
func (e historyEntry) wantRelease(t *testing.T, reason string) {
	t.Helper()
	if e.EarlyRelease != reason {
		t.Errorf("the reason of the early release is %q, want %q", e.EarlyRelease, reason)
	}
}

func (i incident) listReplicas() []*lab.Host {
	return slices.DeleteFunc(i.Databases(), func(h *lab.Host) bool { return h == i.leader })
}

func (i incident) awaitSuccessor(t *testing.T) {
	t.Helper()
	harness.Eventually(t, 4*time.Minute, func(ctx context.Context) error {
		for _, h := range i.listReplicas() {
			out, _ := h.Exec(ctx, "runuser", "-u", "postgres", "--", "psql", "-XAtc", "SELECT pg_is_in_recovery()")
			if strings.TrimSpace(out) == "f" {
				return nil
			}
		}
		return errors.New("no replica was promoted")
	})
}

// onLeader runs a script on the old leader, and another one when the subtest ends.
func (i incident) onLeader(t *testing.T, script, repair string) {
	t.Helper()
	t.Cleanup(func() {
		if _, err := i.leader.Exec(context.Background(), "sh", "-ec", repair); err != nil {
			t.Error(err)
		}
	})
	harness.Exec(t, i.leader, "sh", "-ec", script)
}

func testSwitchover(t *testing.T, i incident) {
	// Any user of a host can write to journald.
	harness.Exec(t, i.leader, "runuser", "-u", "nobody", "--", "sh", "-c", `printf 'SYSLOG_IDENTIFIER=pgrun\nMESSAGE=a\n`+
		`PGRUN_RUN={"id":"1","cluster":"production","playbook":"forged.yml","began":"%s"}\n' $(date -uIs) |
  logger --journald`)
	run(t, i.Cluster, "switchover.yml", "--check")
	run(t, i.Cluster, "switchover.yml").Want(t, 0)
	if e := i.wantChange(t, 0, "switchover", "", ""); e.During.Playbook != "switchover.yml" {
		t.Errorf("the switchover was during %+v", e.During)
	}
	if runs := i.readHistory(t, 0, "run"); len(runs) != 1 || runs[0].Run.Playbook != "switchover.yml" ||
		!strings.Contains(runs[0].Run.User, "@") || runs[0].Run.Login != "admin" {
		t.Errorf("the runs are %+v", runs)
	}
}

func (i incident) switchOver(t *testing.T, to *lab.Host) {
	t.Helper()
	harness.Exec(t, i.leader, "patronictl", "-c", "/etc/patroni/config.yml", "switchover", "--force",
		"--leader", i.leader.Name, "--candidate", to.Name)
	i.awaitSuccessor(t)
}

func testPatronictl(t *testing.T, i incident) {
	i.switchOver(t, i.listReplicas()[0])
	if e := i.wantChange(t, 0, "switchover", "", ""); e.During.Playbook != "" {
		t.Errorf("the switchover was during %+v", e.During)
	}
}

func testStoppedPatroni(t *testing.T, i incident) {
	i.onLeader(t, "true", "systemctl start patroni")
	run(t, i.Cluster, "exec", i.leader.Name, "-b", "-a", "systemctl stop patroni").Want(t, 0)
	i.awaitSuccessor(t)
	if runs := i.readHistory(t, 0, "run"); runs[0].Run.Playbook != "exec" {
		t.Errorf("the runs are %+v", runs)
	}
	i.wantChange(t, 0, "failover", "patroni-stopped", "Stopping patroni.service").wantRelease(t, "")
}

func testHungPatroni(t *testing.T, i incident) {
	const signal = "systemctl kill --kill-whom=main patroni --signal="
	i.onLeader(t, signal+"STOP", signal+"CONT")
	i.awaitSuccessor(t)
	i.wantChange(t, 0, "failover", "patroni-hung", "Request failed to "+i.leader.Name)
}

func testKilledPatroni(t *testing.T, i incident) {
	i.runDrill(t, "leader").wantRelease(t, "PostgreSQL crashed there")
}

func testSilencedHost(t *testing.T, i incident) {
	i.runDrill(t, "host").wantRelease(t, hostSilent)
	run(t, i.Cluster, "logs", "--since", i.since, "--service", "watch").Want(t, 0).
		WantMentions(t, "took the leader key from "+i.leader.Name)
}

func (i incident) runDrill(t *testing.T, what string) historyEntry {
	t.Helper()
	r := run(t, i.Cluster, "drill", "--kill", what, "--yes", "production") // a busy machine may miss its target
	t.Log(harness.Tail(r.Stdout, 1200), run(t, i.Cluster, "history", "--since", i.since).Stdout)
	e := i.wantChange(t, 0, "failover", "patroni-died", "status=9/KILL")
	if e.During.Playbook != "drill.yml" {
		t.Errorf("the failover was during %+v", e.During)
	}
	return e
}

// The leader is healthy, so its own logs show no cause.
func testRequestedFailover(t *testing.T, i incident) {
	run(t, i.Cluster, "failover.yml", "-e", "consent=production").Want(t, 0)
	awaitHealthy(t, i.Cluster)
	e := i.wantChange(t, 0, "failover", "early-release", "was released early")
	if e.wantRelease(t, "failover.yml was run"); e.During.Playbook != "failover.yml" {
		t.Errorf("the failover was during %+v", e.During)
	}
}

// Patroni restarts a server that has crashed, so this one also cannot start. Patroni or the watch releases the key.
func testCrashedPostgres(t *testing.T, i incident) {
	const data = "/var/lib/postgresql/*/production"
	i.onLeader(t, "chmod 0 "+data+"/global/pg_control; kill -9 $(head -1 "+data+"/postmaster.pid)",
		"chmod 600 "+data+"/global/pg_control")
	i.awaitSuccessor(t)
	i.wantChange(t, 0, "failover", "postgres-crashed", "unexpected postmaster exit")
}

// A killed container closes its connections, so the replicas may report a crash or a silent host.
func testLostHost(t *testing.T, i incident) {
	harness.Must(t, i.leader.Kill(t.Context()))
	func() {
		defer func() { harness.Must(t, i.Start(t.Context(), i.leader)) }()
		i.awaitSuccessor(t)
		i.wantChange(t, harness.ExitUnreachable, "failover", "host-lost", "was released early")
		t.Log(run(t, i.Cluster, "history", "--since", i.since).WantMentions(t, "warning: "+i.leader.Name).Stdout)
		if page := writePage(t, i.Cluster, "status", harness.ExitRefused); !strings.Contains(page, "was lost: it did not") {
			t.Error("the page lacks the failover")
		}
	}()
	i.wantChange(t, 0, "failover", "host-lost", "Reached target sysinit.target")
	if boot := i.readHistory(t, 0, "boot")[0]; boot.Host != i.leader.Name || !strings.Contains(boot.Text, "no shutdown") {
		t.Errorf("the boot is %+v", boot)
	}
}

// While the host is off, nothing shows why it was shut down.
func testShutDownHost(t *testing.T, i incident) {
	_, err := docker.Command(t.Context(), "stop", "--time=120", i.leader.Container())
	harness.Must(t, err)
	func() {
		defer func() { harness.Must(t, i.Start(t.Context(), i.leader)) }()
		i.awaitSuccessor(t)
		e := i.readHistory(t, harness.ExitUnreachable, "failover", "leader-change")[0]
		if e.Cause != "not-known" || e.From != i.leader.Name {
			t.Errorf("while the host is off: %+v", e)
		}
	}()
	i.wantChange(t, 0, "failover", "host-shut-down", "Stopped target multi-user.target")
}

func testUnreachableEtcd(t *testing.T, i incident) {
	harness.Must(t, i.leader.Cut(t.Context()))
	func() {
		defer func() { harness.Must(t, i.leader.Heal(t.Context())) }()
		i.awaitSuccessor(t)
		// The successor is promoted before the old leader has given up on etcd.
		harness.Eventually(t, time.Minute, func(ctx context.Context) error {
			_, err := i.leader.Exec(ctx, "journalctl", "--unit=patroni", "--since=-1min", "--grep=DCS is not accessible")
			return err
		})
	}()
	awaitHealthy(t, i.Cluster)
	i.wantChange(t, 0, "failover", "etcd-unreachable", "DCS").wantRelease(t, hostSilent)
}

// The WAL of a replica moves to a tmpfs, which is filled once that member is the leader.
func testFullDisk(t *testing.T, i incident) {
	small := i
	small.leader = i.listReplicas()[0]
	small.onLeader(t, `systemctl stop patroni; mv /srv/wal /srv/wal.old; mkdir /srv/wal
mount -t tmpfs -o size=4g disk /srv/wal; cp --archive /srv/wal.old/. /srv/wal; rm -r /srv/wal.old
systemctl start patroni`, `rm -f /srv/wal/filler; systemctl stop patroni; cp --archive /srv/wal /srv/wal.new
umount --lazy /srv/wal; rmdir /srv/wal; mv /srv/wal.new /srv/wal; systemctl start patroni`)
	awaitHealthy(t, i.Cluster)
	i.switchOver(t, small.leader)
	awaitHealthy(t, i.Cluster)
	harness.Exec(t, small.leader, "sh", "-c", `fallocate -l $(($(stat -f -c %a*%S /srv/wal))) /srv/wal/filler
runuser -u postgres -- psql -c "SELECT pg_logical_emit_message(false, '', repeat('a', 1000))
  FROM generate_series(1, 2000000)" >/dev/null 2>&1 || true`)
	small.awaitSuccessor(t)
	small.wantChange(t, 0, "failover", "disk-full", "No space left on device")
}

func testFailedBackup(t *testing.T, i incident) {
	harness.Exec(t, i.Host("backup1"), "sh", "-c", `chmod 0 /var/lib/pgbackrest/backup
systemctl start pgrun-backup@incr; chmod 750 /var/lib/pgbackrest/backup; systemctl start pgrun-backup@incr`)
	if e := i.readHistory(t, 0, "backup-failed")[0]; e.Host != "backup1" || !strings.Contains(e.Lines[0].Text, "ERROR") {
		t.Errorf("the failed backup is %+v", e)
	}
}

func testStoppedCluster(t *testing.T, i incident) {
	run(t, i.Cluster, "stop.yml").Want(t, 0)
	func() {
		defer func() { run(t, i.Cluster, "start.yml").Want(t, 0) }()
		if runs := i.readHistory(t, 0, "run"); runs[0].Run.Playbook != "stop.yml" {
			t.Errorf("the runs are %+v", runs)
		}
	}()
	i.wantNoIncident(t)
}

// wantNoIncident checks that planned work is not taken for a failure.
func (i incident) wantNoIncident(t *testing.T) {
	t.Helper()
	t.Log(run(t, i.Cluster, "history", "--since", i.since).Stdout)
	for _, e := range i.readHistory(t, 0, "run", "failover", "leader-change", "restart", "no-leader") {
		if e.Kind != "run" && (e.Kind != "restart" || e.During.Playbook == "") {
			t.Errorf("planned work has caused %+v", e)
		}
	}
}

func testRestore(t *testing.T, i incident) {
	run(t, i.Cluster, "backup.yml").Want(t, 0)
	harness.SQL(t, i.leader, "SELECT pg_create_restore_point('history')")
	i.AwaitArchived(t, harness.SwitchWAL(t, i.leader))
	harness.Run(t, i.RestoreArgs("name=history")...).Want(t, 0)
	i.wantNoIncident(t)
	if e := i.readHistory(t, 0, "restore")[0]; e.Cause != "" {
		t.Errorf("the restore is %+v", e)
	}
}

const hostSilent = "its host did not respond"
