//go:build integration

package cluster

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// smallDisk is a file system that is mounted over one host's data directory and can be filled up.
type smallDisk struct{ host *lab.Host }

// emitWAL writes 64 MB of dummy WAL.
const emitWAL = "select count(pg_logical_emit_message(false, 'lab', repeat('x', 16000000))) from generate_series(1, 4)"

const ballast = "/var/lib/postgresql/ballast"

// diskFaults returns the disk faults. The last one moves the data back to its original disk.
func diskFaults() []fault {
	d := &smallDisk{}
	return []fault{
		{name: "a replica's disk is full", replica: true, do: d.fillReplica, undo: d.freeSpace,
			code: harness.ExitRefused, within: reportDeadline, output: []string{"/var/lib/postgresql", "so it is full"},
			bound: harness.SwitchoverGap},
		{name: "the leader's disk is full", do: d.fillAndRestart, undo: d.freeSpace,
			code: harness.ExitRefused, within: reportDeadline, output: []string{"/var/lib/postgresql", "so it is full"},
			bound: 75 * time.Second},
		{name: "the leader's disk is full, and there is some room for pg_rewind", do: d.halfRewind, undo: d.freeSpace,
			code: harness.ExitRefused, within: reportDeadline, output: []string{"/var/lib/postgresql", "so it is full"},
			bound: 75 * time.Second},
		{name: "the data moves to another disk", do: d.unmountTmpfs, bound: harness.FailoverGap},
	}
}

// mountTmpfs moves a replica's data to a tmpfs.
func (d *smallDisk) mountTmpfs(t *testing.T, c *faultLab, h *lab.Host) {
	d.host = h
	harness.Exec(t, h, "sh", "-ec", `systemctl stop patroni
mkdir /mnt/small
mount -t tmpfs -o size=2g small /mnt/small
cp --archive /var/lib/postgresql/. /mnt/small/
mount --bind /mnt/small /var/lib/postgresql
umount /mnt/small
systemctl start patroni`)
	c.AwaitMembers(t, time.Minute)
}

// fillDisk fills the disk, then writes WAL until the server is affected: a leader crashes, and a replica stops
// streaming.
func (d *smallDisk) fillDisk(t *testing.T, c *faultLab) {
	harness.Exec(t, d.host, "sh", "-c", "dd if=/dev/zero of="+ballast+" bs=1M 2>&1 | grep 'No space left'")
	leader := c.Leader(t)
	notices := "; select count(*) from pg_stat_replication where state = 'streaming' and application_name = '" +
		d.host.Name + "'"
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		out, err := leader.Exec(ctx, "runuser", "-u", "postgres", "--", "psql", "-XAtqc", emitWAL+notices)
		if err == nil && (leader.Name == d.host.Name || strings.HasSuffix(strings.TrimSpace(out), "1")) {
			return errors.New("the server is not affected yet")
		}
		return nil
	})
}

func (d *smallDisk) fillReplica(t *testing.T, c *faultLab, h *lab.Host) {
	d.mountTmpfs(t, c, h)
	d.fillDisk(t, c)
}

func (d *smallDisk) fillLeader(t *testing.T, c *faultLab, _ *lab.Host) {
	if c.Leader(t) != d.host { // it is still the leader if space was freed before a failover
		c.AwaitSyncReplicaNamed(t, d.host.Name)
		c.runPlaybook(t, "switchover.yml", "-e", "to="+d.host.Name).Want(t, 0)
	}
	c.AwaitMembers(t, time.Minute)
	d.fillDisk(t, c)
}

// fillAndRestart makes the leader restart as a replica, which needs no space. It still holds the leader key, and
// crashes whenever it is promoted.
func (d *smallDisk) fillAndRestart(t *testing.T, c *faultLab, _ *lab.Host) {
	d.fillLeader(t, c, nil)
	harness.Exec(t, d.host, "systemctl", "kill", "--signal=KILL", "patroni")
}

// halfRewind makes a former leader rejoin with 40 MB free, after more than that was written on the new leader. Its WAL
// has diverged, so pg_rewind must run first. Patroni leaves PostgreSQL running if it is stopped while PostgreSQL
// starts.
func (d *smallDisk) halfRewind(t *testing.T, c *faultLab, _ *lab.Host) {
	d.fillLeader(t, c, nil)
	harness.Exec(t, d.host, "timeout", "120", "sh", "-ec", `cd /var/lib/postgresql/17/`+c.Name+`
server="runuser -u postgres -- /usr/lib/postgresql/17/bin/pg_ctl --pgdata=$PWD"
timeout 10 systemctl stop patroni || $server stop --mode=immediate || true # see stopBeforeRedo
systemctl stop patroni
truncate --size=-40M `+ballast+`
! $server status || $server stop --mode=immediate
rm -f standby.signal
runuser -u postgres -- /usr/lib/postgresql/17/bin/postgres --single -D "$PWD" -c archive_mode=on -c `+
		`archive_command=false template1 </dev/null`)
	successor := c.Leader(t) // it has the leader key before its promotion ends
	harness.AwaitAnswer(t, successor, "postgres", "select pg_is_in_recovery()", "f")
	harness.SQL(t, successor, "create table fills as select repeat(md5(i::text), 30) from generate_series(1, 150000) i")
	harness.Exec(t, d.host, "systemctl", "start", "patroni")
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		_, err := d.host.Exec(ctx, "journalctl", "--quiet", "--unit=patroni",
			"--grep=pg_rewind: error: could not write file .*No space left")
		return err
	})
}

// freeSpace checks that pgrun status names the full disk, and then frees the space.
func (d *smallDisk) freeSpace(t *testing.T, c *faultLab, _ *lab.Host) {
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, harness.ExitRefused).
		WantMentions(t, d.host.Name+": /var/lib/postgresql", "[disk-full]")
	harness.Exec(t, d.host, "rm", ballast)
}

// unmountTmpfs copies the data to the underlying disk, and unmounts the tmpfs.
func (d *smallDisk) unmountTmpfs(t *testing.T, _ *faultLab, _ *lab.Host) {
	harness.Exec(t, d.host, "sh", "-ec", `systemctl stop patroni
mkdir /mnt/below
mount --bind /var/lib /mnt/below
rm -r /mnt/below/postgresql/*
cp --archive /var/lib/postgresql/. /mnt/below/postgresql/
umount /mnt/below
umount /var/lib/postgresql
systemctl start patroni`)
}
