package diskuse

import (
	"context"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const (
	data = "/var/lib/postgresql/17/main"
	temp = data + "/base/pgsql_tmp"
	bin  = "/usr/lib/postgresql/17/bin/"
	gb   = 1_000_000_000
)

// fullHost is a member with one disk, of which 100 GB are used.
type fullHost struct {
	*fake.Host
	disk    Disk
	crowded string // a directory with a million names
}

// newFullHost takes du's entries as "GB PATH".
func newFullHost(entries ...string) *fullHost {
	h := &fullHost{Host: fake.New(), disk: Disk{Mount: "/", Size: 101 * gb, Free: gb}}
	h.Say("Mounted on\n/\n", "df")
	var du string
	for _, e := range entries {
		du += strings.Replace(e, " ", "000000000\t", 1) + "\x00"
	}
	h.Say(du, "du")
	h.Say("", "stat")
	h.Put(data+"/postmaster.pid", "7\n\n\n5432\n\n")
	h.Put("/proc/7/comm", "postgres\n")
	return h
}

func (h *fullHost) Lstat(ctx context.Context, name string) (*modules.Stat, error) {
	stat, err := h.Host.Lstat(ctx, name)
	if name == h.crowded {
		stat.Size = 1_000_000 * bytesPerName
	}
	return stat, err
}

// check wants each part in the explanation, but none that begins with "!".
func (h *fullHost) check(t *testing.T, parts ...string) {
	t.Helper()
	c := roletest.Cluster{
		Registry: runner.Registry{
			{Name: cluster.Name, New: cluster.New}, {Name: pki.Name, New: pki.New},
			{Name: postgres.Name, Group: "postgres", New: postgres.New, Reads: []string{cluster.Name, pki.Name}},
		},
		Hosts: []roletest.Host{
			{Name: "db1", Address: "10.0.0.1", Groups: []string{"postgres"}},
			{Name: "db-2", Address: "10.0.0.2", Groups: []string{"postgres"}},
		},
	}
	u := Explain(t.Context(), c.Observer(t, "db1", cluster.Name, h), h.disk)
	text := u.What + ": " + u.Cure.String()
	for _, part := range parts {
		if part, isUnwanted := strings.CutPrefix(part, "!"); strings.Contains(text, part) == isUnwanted {
			t.Errorf("%q, unwanted %v: %s", part, isUnwanted, text)
		}
	}
}

func (h *fullHost) addSession() {
	h.Put("/proc/42/comm", "postgres\n")
	h.Say(`{"pid": 42, "role": "app", "query": "secret", "xactstart": "2026-01-02T03:04:05.5+01:00"}`, bin+"psql")
}

func TestTheLargestSurplusIsTheCause(t *testing.T) {
	newFullHost("2 /var/log", "90 "+data+"/base/5", "97 "+data).
		check(t, "It holds 97 GB of tables and indexes, mostly in "+data+"/base/5: enlarge", "!logs")
	newFullHost("80 "+data, "19 /home/a/dump`x`", "19 /home/a", "19 /home", "20 /").
		check(t, "It holds 20 GB of other files, mostly in /home/a/dump`x`. It also holds 80 GB of tables")
	newFullHost("50 "+data, "50 "+data+".before-1", "50 /var/lib/postgresql/17").
		check(t, "other data of PostgreSQL, mostly in "+data+".before-1", "no rollback needs it")
	newFullHost("10 "+data).check(t, "It holds 90 GB in no file", "snapshots")
}

func TestTemporaryFilesLeadToTheirOwner(t *testing.T) {
	h := newFullHost("30 "+temp, "70 "+data)
	h.Put(temp+"/pgsql_tmp41.0", strings.Repeat("x", 1000))
	h.Put(temp+"/pgsql_tmp42.0.fileset/0.0", strings.Repeat("x", 2000))
	h.check(t, "process 42, which has exited", `"*/pgsql_tmp42.*" -delete`)
	h.Put("/proc/42/comm", "postgres\n")
	h.check(t, "grep -q pgsql_tmp && kill 42", "!-delete")
	h.addSession()
	h.check(t, "session 42 (role app", "pid = 42 AND xact_start = '2026-01-02T02:04:05.5Z'", "!secret")
	h.crowded = temp
	h.PutLink("/proc/42/fd/9", temp+"/pgsql_tmp42.7")
	h.check(t, "session 42")
}

func TestOnlyLogsAreEmptied(t *testing.T) {
	for file, want := range map[string]string{
		"/var/log/postgresql/postgresql-Mon.json": "--size=0 /var/log/postgresql/postgresql-Mon.json`",
		"/var/log/journal/1/system.journal":       "--vacuum-size",
		"/var/log/orders.dump":                    "!truncate",
		"/var/log/a b.log":                        "!truncate",
	} {
		h := newFullHost("100 " + file)
		h.Put(file, "")
		h.check(t, "100 GB of logs, mostly in "+file, want)
	}
}

func TestAnUnfinishedSearchRulesNothingOut(t *testing.T) {
	h := newFullHost("10 " + data)
	h.PutLink("/proc/7/fd/3", temp+"/pgsql_tmp7.0 (deleted)") // for which stat prints nothing
	h.check(t, "90 GB that pgrun could not count", "!snapshots")
}

func TestDeletedFilesLeadToTheirHolder(t *testing.T) {
	h := newFullHost("49 " + data)
	h.Put("/proc/42/comm", "tail\n")
	for _, fd := range []string{"3", "4", "5"} {
		h.PutLink("/proc/42/fd/"+fd, temp+"/pgsql_tmp42.0 (deleted)")
	}
	h.Say("8 2 8 512 /\n8 5 100000000 512 /proc/42/fd/3\n8 5 100000000 512 /proc/42/fd/4\n"+
		"9 6 900000000 512 /proc/42/fd/5\n", "stat")
	h.check(t, "It holds 51 GB of deleted files that tail (pid 42) keeps open", "copy /proc/42/fd/3")
	h.addSession()
	h.check(t, "the session 42", "pg_terminate_backend")
}

func TestACountThatTimesOutSaysSo(t *testing.T) {
	h := newFullHost()
	h.Answer(func(modules.Command) (string, error) { return "", context.DeadlineExceeded }, "du")
	h.check(t, "100 GB that pgrun could not count", "du -xah /")
	h.disk.HasNoInodes, h.crowded = true, "/var/spool/mail"
	h.Put(h.crowded+"/1", "")
	h.check(t, "very many inodes of other files, mostly in /var/spool/mail", "du -x --inodes /")
	h.Put("/proc/self/mountinfo", "22 21 8:16 / /var/spool rw - ext4 /dev/sdb rw\n")
	h.check(t, "files that pgrun could not count")
}

func TestWALNamesWhatRetainsIt(t *testing.T) {
	h := newFullHost("100 " + data + "/pg_wal")
	putSegments := func(format string) {
		for number := range uint64(10) {
			h.Put(data+fmt.Sprintf(format, wal.NewSegment(1, number+1, 16<<20)), "")
		}
	}
	setRedo := func(lsn string) {
		h.Say("Database system identifier: 1\nBytes per WAL segment: 16777216\nLatest checkpoint's REDO location: "+lsn+"\n",
			bin+"pg_controldata")
	}
	putSlot := func(name string, segment uint64, invalidated byte) {
		state := make([]byte, 200)
		binary.NativeEndian.PutUint32(state, 0x1051CA1)
		binary.NativeEndian.PutUint64(state[96:], segment<<24)
		state[104] = invalidated
		h.Put(data+"/pg_replslot/"+name+"/state", string(state))
	}
	putSegments("/pg_wal/%s")
	h.check(t, "100 GB of WAL: enlarge")
	setRedo("0/2000028")
	h.check(t, "which max_wal_size allows")
	setRedo("0/A000028")
	putSlot("lost", 1, 1)
	h.check(t, "which wal_keep_size retains")
	putSlot("db_2", 3, 0)
	h.check(t, "slot db_2 retains", "let the replica db-2 catch up")
	putSlot("cdc", 2, 0)
	h.check(t, "slot cdc retains", "; or, to give it up (it then misses changes", "!only a running server")
	putSegments("/pg_wal/archive_status/%s.ready")
	h.Delete("/proc/7/comm")
	h.check(t, "waits to be archived", "enlarge the disk, since only a running server")
	h.Put(data+"/standby.signal", "")
	h.check(t, "slot cdc retains", "!pg_drop_replication_slot")
}
