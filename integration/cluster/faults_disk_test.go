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

// smallDisk lies over one host's data folder, and can be filled.
type smallDisk struct{ host *lab.Host }

// emit writes 64 MB of WAL that mean nothing.
const emit = "select count(pg_logical_emit_message(false, 'lab', repeat('x', 16000000))) from generate_series(1, 4)"

const ballast = "/var/lib/postgresql/ballast"

// diskFaults end with the data where it was before.
func diskFaults() []fault {
	d := &smallDisk{}
	return []fault{
		{name: "a replica's disk is full", replica: true, do: d.fillReplica, undo: d.empty,
			code: harness.ExitRefused, within: soon, says: []string{"/var/lib/postgresql", "so it is full"},
			bound: harness.SwitchoverGap},
		{name: "the leader's disk is full", do: d.fillAndRestart, undo: d.empty,
			code: harness.ExitRefused, within: soon, says: []string{"/var/lib/postgresql", "so it is full"},
			bound: 75 * time.Second},
		{name: "the leader's disk is full, and there is some room for pg_rewind", do: d.halfRewind, undo: d.empty,
			code: harness.ExitRefused, within: soon, says: []string{"/var/lib/postgresql", "so it is full"},
			bound: 75 * time.Second},
		{name: "the data moves to another disk", do: d.remove, bound: harness.FailoverGap},
	}
}

// mount moves a replica's data to a disk in memory.
func (d *smallDisk) mount(t *testing.T, c *trial, h *lab.Host) {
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

// fill leaves no room, and has so much written that the server notices: a leader dies of it, and a replica ends to stream.
func (d *smallDisk) fill(t *testing.T, c *trial) {
	harness.Exec(t, d.host, "sh", "-c", "dd if=/dev/zero of="+ballast+" bs=1M 2>&1 | grep 'No space left'")
	leader := c.Leader(t)
	notices := "; select count(*) from pg_stat_replication where state = 'streaming' and application_name = '" + d.host.Name + "'"
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		out, err := leader.Exec(ctx, "runuser", "-u", "postgres", "--", "psql", "-XAtqc", emit+notices)
		if err == nil && (leader.Name == d.host.Name || strings.HasSuffix(strings.TrimSpace(out), "1")) {
			return errors.New("it has not noticed")
		}
		return nil
	})
}

func (d *smallDisk) fillReplica(t *testing.T, c *trial, h *lab.Host) {
	d.mount(t, c, h)
	d.fill(t, c)
}

func (d *smallDisk) fillLeader(t *testing.T, c *trial, _ *lab.Host) {
	if c.Leader(t) != d.host { // it leads again if its disk was emptied before a failover
		c.AwaitSyncReplicaNamed(t, d.host.Name)
		c.play(t, "switchover.yml", "-e", "to="+d.host.Name).Want(t, 0)
	}
	c.AwaitMembers(t, time.Minute)
	d.fill(t, c)
}

// fillAndRestart has the leader start as a replica, which needs no space. It still holds the leader's key, and stops whenever it leads.
func (d *smallDisk) fillAndRestart(t *testing.T, c *trial, _ *lab.Host) {
	d.fillLeader(t, c, nil)
	harness.Exec(t, d.host, "systemctl", "kill", "--signal=KILL", "patroni")
}

// halfRewind lets a former leader begin to follow with 40 MB of room, when more than that was written since. It has WAL that nobody
// else has, so pg_rewind has to come first. Patroni leaves a server behind if it is stopped while that one starts.
func (d *smallDisk) halfRewind(t *testing.T, c *trial, _ *lab.Host) {
	d.fillLeader(t, c, nil)
	harness.Exec(t, d.host, "sh", "-ec", `systemctl stop patroni
truncate --size=-40M `+ballast+`
cd /var/lib/postgresql/17/*/
server="runuser -u postgres -- /usr/lib/postgresql/17/bin/pg_ctl --pgdata=$PWD"
! $server status || $server stop --mode=immediate
rm -f standby.signal
runuser -u postgres -- /usr/lib/postgresql/17/bin/postgres --single -D "$PWD" -c archive_mode=on -c archive_command=false template1 </dev/null`)
	harness.SQL(t, c.Leader(t), "create table fills as select repeat(md5(i::text), 30) from generate_series(1, 150000) i")
	harness.Exec(t, d.host, "systemctl", "start", "patroni")
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		_, err := d.host.Exec(ctx, "journalctl", "--quiet", "--unit=patroni", "--grep=pg_rewind: error: could not write file .*No space left")
		return err
	})
}

// empty makes room again. Until then, the status names the disk.
func (d *smallDisk) empty(t *testing.T, c *trial, _ *lab.Host) {
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, harness.ExitRefused).WantOutput(t,
		"preflight: /var/lib/postgresql")
	harness.Exec(t, d.host, "rm", ballast)
}

// remove copies the data to the disk below, and unmounts this one.
func (d *smallDisk) remove(t *testing.T, _ *trial, _ *lab.Host) {
	harness.Exec(t, d.host, "sh", "-ec", `systemctl stop patroni
mkdir /mnt/below
mount --bind /var/lib /mnt/below
rm -r /mnt/below/postgresql/*
cp --archive /var/lib/postgresql/. /mnt/below/postgresql/
umount /mnt/below
umount /var/lib/postgresql
systemctl start patroni`)
}
