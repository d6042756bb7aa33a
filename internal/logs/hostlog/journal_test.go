package hostlog

import (
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

var noon = time.Date(2026, 3, 10, 12, 0, 0, 0, time.UTC)

// testHost has a journal whose records are a millisecond apart, from noon.
type testHost struct {
	*fake.Host
	records []string
}

func newHost() *testHost {
	h := &testHost{Host: fake.New()}
	h.Answer(h.runJournalctl, "journalctl")
	return h
}

// log adds a record for each message. fields are separated by spaces.
func (h *testHost) log(fields string, messages ...string) {
	for _, message := range messages {
		field := "MESSAGE=" + message
		if strings.Contains(message, "\n") || !utf8.ValidString(message) {
			field = "MESSAGE\n" + string(binary.LittleEndian.AppendUint64(nil, uint64(len(message)))) + message
		}
		n := len(h.records)
		h.records = append(h.records, fmt.Sprintf("__CURSOR=%d\n__REALTIME_TIMESTAMP=%d\n_BOOT_ID=b1\n%s\n%s\n\n",
			n, noon.UnixMicro()+1000*int64(n), strings.ReplaceAll(fields, " ", "\n"), field))
	}
}

func (h *testHost) runJournalctl(c modules.Command) (string, error) {
	var start, lines int
	for _, arg := range c.Argv {
		switch option, value, _ := strings.Cut(arg, "="); option {
		case "--after-cursor":
			start, _ = strconv.Atoi(value)
			start++
		case "--lines":
			lines, _ = strconv.Atoi(value)
		}
	}
	var out strings.Builder
	for _, r := range h.records[start:] {
		if lines > 0 && strings.Contains(r, "_TRANSPORT=kernel") == slices.Contains(c.Argv, "_TRANSPORT=kernel") {
			out.WriteString(r)
			lines--
		}
	}
	text := out.String()
	if len(text) > maxOutput { // as a real host does
		text = text[:maxOutput/2] + "\n[some bytes left out]\n" + text[len(text)-maxOutput/2:]
	}
	return text, nil
}

func describe(entries iter.Seq2[Entry, error], format func(Entry) string) (lines []string) {
	for e, err := range entries {
		if err != nil {
			lines = append(lines, "problem: "+err.Error())
		} else {
			lines = append(lines, format(e))
		}
	}
	return lines
}

func withService(e Entry) string { return fmt.Sprint(e.Service, " ", e.Level, " ", e.Text) }

func onlyText(e Entry) string { return e.Text }

func expect(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got\n%.3000s\nwant\n%.3000s", strings.Join(got, "\n--\n"), strings.Join(want, "\n--\n"))
	}
}

func hostAfterFailover() *testHost {
	h := newHost()
	h.log("_SYSTEMD_UNIT=patroni.service _PID=40 PRIORITY=6",
		"INFO: no action. I am (db1), the leader with the lock",
		"/var/run/postgresql:5432 - rejecting connections",
		"2026-03-10 12:00:00.002 UTC [588] FATAL:  could not map anonymous shared memory: Cannot allocate memory",
		"2026-03-10 12:00:00.002 UTC [588] HINT:  Reduce shared_buffers.",
		"ERROR: get_postgresql_status", "Traceback (most recent call last):",
		`  File "/usr/lib/python3/dist-packages/patroni/api.py", line 1252, in query`,
		"patroni.exceptions.PostgresConnectionException: connection problems",
		"INFO: promoted self to leader by acquiring session lock")
	h.log("_TRANSPORT=kernel PRIORITY=3", "Out of memory: Killed process 812 (postgres) total-vm:9012kB",
		"piix4_smbus 0000:00:01.3: SMBus base address uninitialized",
		"I/O error, dev sdb, sector 2048 op 0x1:(WRITE)", "XFS (sdb): Corruption of in-memory data detected")
	h.log("_SYSTEMD_UNIT=init.scope UNIT=patroni.service _PID=1 PRIORITY=4",
		"patroni.service: Failed with result 'oom-kill'.")
	h.log("_SYSTEMD_UNIT=etcd.service _PID=30 PRIORITY=6",
		`{"level":"warn","ts":"2026-03-10T12:00:00.1Z","caller":"etcdserver/util.go:170","msg":"apply request took too `+
			`long","took":"107.3ms","request":"key:\"/pgrun/main/leader\" serializable:true ","n":2,"to":["a","b"]}`,
		`{"level":"info","logger":"raft","msg":"raft.node: 73c4 elected leader 3374 at term 2"}`,
		`{"level":"info","msg":"finished scheduled compaction","compact-revision":7}`,
		`{"level":"warn","msg":"rejected connection on client endpoint","remote-addr":"10.0.0.1:45748","error":"EOF"}`,
		"panic: runtime error", "goroutine 1 [running]:")
	h.log("_SYSTEMD_UNIT=haproxy.service _PID=20 PRIORITY=6",
		"10.0.0.2:35904 [10/Mar/2026:12:00:00.077] writes writes/db2 1/0/+0 +0 -- 1/1/1/1/0 0/0 via 10.0.0.4:44026",
		"10.0.0.2:35905 [10/Mar/2026:12:00:00.078] writes writes/<NOSRV> -1/-1/+0 +0 SC 1/1/0/0/0 0/0 via -:-",
		"[ALERT]    (402) : proxy 'writes' has no server available!")
	h.log("_SYSTEMD_UNIT=haproxy.service _PID=20 PRIORITY=0", "proxy writes has no server available!")
	h.log("_SYSTEMD_UNIT=pgbouncer-process@2.service _PID=21 PRIORITY=6",
		"C-0x55d0: app/app@10.0.0.9:4242 login attempt: db=app user=app tls=no",
		"stats: 0 xacts/s, 0 queries/s", "PAUSE command issued",
		"2026-03-10 12:00:00.030 UTC [21] WARNING C-0x55d0: app/app@10.0.0.9:4242 pooler error: query_wait_timeout")
	h.log("_SYSTEMD_UNIT=keepalived.service SYSLOG_IDENTIFIER=Keepalived_vrrp _PID=22 PRIORITY=6",
		"(main) Entering MASTER STATE", "Sending gratuitous ARP on eth0 for 10.0.0.100")
	h.log("_SYSTEMD_UNIT=pgrun-backup@full.service _PID=23 PRIORITY=6",
		"2026-03-10 12:00:00.040 P00  ERROR: [082]: WAL segment was not archived", "            HINT: check archive_command")
	h.log("_SYSTEMD_UNIT=pgrun-missing-wal.service _PID=25 PRIORITY=6", "cannot list the archive")
	h.log("_SYSTEMD_UNIT=systemd-logind.service _PID=24 PRIORITY=6", "New session 4 of user root.", "System is rebooting.")
	return h
}

func TestEachServiceIsReadableWithoutItsRoutine(t *testing.T) {
	expect(t, describe(Read(t.Context(), hostAfterFailover(), Query{}), withService),
		"postgres error [588] FATAL: could not map anonymous shared memory: Cannot allocate memory\n"+
			"HINT: Reduce shared_buffers.",
		"patroni error ERROR: get_postgresql_status\npatroni.exceptions.PostgresConnectionException: connection problems",
		"patroni info INFO: promoted self to leader by acquiring session lock",
		"kernel error Out of memory: Killed process 812 (postgres) total-vm:9012kB",
		"kernel error I/O error, dev sdb, sector 2048 op 0x1:(WRITE)",
		"kernel error XFS (sdb): Corruption of in-memory data detected",
		"patroni warning patroni.service: Failed with result 'oom-kill'.",
		`etcd warning WARN: apply request took too long took=107.3ms request="key:"/pgrun/main/leader" `+
			`serializable:true" n=2 to=["a","b"]`,
		"etcd info INFO: raft.node: 73c4 elected leader 3374 at term 2",
		"etcd warning panic: runtime error\ngoroutine 1 [running]:",
		"haproxy info 10.0.0.2:35905 [10/Mar/2026:12:00:00.078] writes writes/<NOSRV> -1/-1/+0 +0 SC 1/1/0/0/0 0/0 via -:-",
		"haproxy error proxy writes has no server available!",
		"pgbouncer info PAUSE command issued",
		"pgbouncer warning WARNING: C-0x55d0: app/app@10.0.0.9:4242 pooler error: query_wait_timeout",
		"vip info Keepalived_vrrp: (main) Entering MASTER STATE",
		"pgbackrest error ERROR: [082]: WAL segment was not archived\nHINT: check archive_command",
		"pgbackrest info cannot list the archive",
		"system info System is rebooting.")
}

func TestTheWatchAndTheProofAreShown(t *testing.T) {
	h := newHost()
	h.log("_SYSTEMD_UNIT=pgrun-watch.service _PID=41 PRIORITY=6", "db1 does not respond")
	h.log("_SYSTEMD_UNIT=patroni.service _PID=40 PRIORITY=6",
		"INFO: promoted self to leader because I had the session lock",
		"pgrun: the leader key of db1 was released early: its disk hung", "pgrun: passing the leader key to db3: x")
	expect(t, describe(Read(t.Context(), h, Query{}), withService),
		"watch info db1 does not respond", "patroni info INFO: promoted self to leader because I had the session lock",
		"patroni info pgrun: the leader key of db1 was released early: its disk hung",
		"patroni info pgrun: passing the leader key to db3: x")
	if filter := newJournals(h, Query{Services: []Service{Watch}})[0].filter; !slices.Equal(filter,
		[]string{"--unit=pgrun-watch.service"}) {
		t.Errorf("the filter is %q", filter)
	}
}

func TestRoutineLinesAndFramesOnRequest(t *testing.T) {
	q := Query{Services: []Service{Patroni}, Routine: true, Until: noon.Add(4 * time.Millisecond)}
	expect(t, describe(Read(t.Context(), hostAfterFailover(), q), onlyText),
		"INFO: no action. I am (db1), the leader with the lock", "/var/run/postgresql:5432 - rejecting connections",
		"ERROR: get_postgresql_status\nTraceback (most recent call last):\n"+
			`  File "/usr/lib/python3/dist-packages/patroni/api.py", line 1252, in query`+
			"\npatroni.exceptions.PostgresConnectionException: connection problems")
}

func TestPagesLoseAndRepeatNothing(t *testing.T) {
	h := newHost()
	var want []string
	for i := range 3 * maxPageRecords {
		size := 10
		if i > 2500 && i < 2600 {
			size = 40_000 // these overflow a page
		} else if i == 4000 {
			size = 2 * maxOutput
		}
		message := fmt.Sprint(i, "\n", strings.Repeat("x", size))
		h.log("_SYSTEMD_UNIT=haproxy.service PRIORITY=3", message)
		want = append(want, Truncate(message))
	}
	tail := NewTail(h, Query{})
	expect(t, describe(tail.Read(t.Context()), onlyText), want...)
	expect(t, describe(tail.Read(t.Context()), onlyText))
	h.log("_SYSTEMD_UNIT=haproxy.service PRIORITY=3", "new \xff")
	expect(t, describe(tail.Read(t.Context()), onlyText), "new \uFFFD")
}

func TestFilesAreReadWithoutJournald(t *testing.T) {
	h := newHost()
	h.Fail(1, "Failed to open journal", "journalctl")
	h.putLog("postgresql-Tue.log", "2026-03-10 12:00:00.000 UTC [1] LOG:  a\n")
	expect(t, describe(Read(t.Context(), h, Query{Services: []Service{Postgres}}), onlyText),
		"problem: cannot read journald's log: Failed to open journal", "[1] LOG: a")
}

func TestPasswordsAreMasked(t *testing.T) {
	for text, want := range map[string]string{
		`ALTER ROLE a PASSWORD 'it''s' VALID UNTIL 'x'`: `ALTER ROLE a PASSWORD ******** VALID UNTIL 'x'`,
		`create user a password E'a\'b';`:               `create user a password ********;`,
		`ALTER ROLE a PASSWORD'hush'`:                   `ALTER ROLE a PASSWORD********`,
		`ALTER ROLE a PASSWORD $x$hush$x$`:              `ALTER ROLE a PASSWORD ********`,
		`CONNECTION 'host=a password=hush user=b'`:      `CONNECTION 'host=a password=******** user=b'`,
		`CONNECTION 'password=''a b'' user=b'`:          `CONNECTION 'password=******** user=b'`,
		`postgres://app:hush@db/app`:                    `postgres://app:********@db/app`,
		`password authentication failed for user "a"`:   `password authentication failed for user "a"`,
	} {
		expect(t, []string{MaskPasswords(text)}, want)
	}
}
