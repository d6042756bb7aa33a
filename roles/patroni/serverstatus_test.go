package patroni_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestStatusOfConnections(t *testing.T) {
	for free, want := range map[int]string{
		10: "",
		3:  "PostgreSQL on db1 has only 3 of its 100 connections left: The role \"app\" has 90 of them: to end its sessions",
		0:  "all connections of PostgreSQL on db1 are in use, so it rejects new clients: The role \"app\" has 90 of them: ",
	} {
		m, in := newMachine(t, "db1"), threeMembers(nil)
		apply(t, in, "db1", m, false)
		m.unarchived = fmt.Sprintf(`{"free":%d,"limit":100,"holder":{"role":"app","sessions":90}}`, free)
		found := runner.AllFindings(in.Action(t, "db1", "patroni", "status").Show(t.Context(),
			in.Observer(t, "db1", "patroni", m)))
		if len(found) != min(1, len(want)) ||
			want != "" && (!strings.HasPrefix(found[0].String(), want) || found[0].Broken || found[0].Settles != 0) {
			t.Errorf("%d free: %+v", free, found)
		}
		limits, err := roletest.Answer(t, in, "patroni", queries.Limits, in.Observer(t, "db1", "patroni", m))
		if len(limits) != len(found) {
			t.Errorf("%d free: the limits are %+v, %v", free, limits, err)
		}
	}
}

func TestStatusOfEmptySegments(t *testing.T) {
	const wal = "/var/lib/postgresql/17/orders/pg_wal/"
	const first, second = "000000010000000000000005", "000000010000000000000006"
	m, in := newMachine(t, "db1"), threeMembers(nil)
	apply(t, in, "db1", m, false)
	m.unarchived = `{"segment":"` + first + `","at":1797814820}`
	for name, content := range map[string]string{
		first: "", second: "", "000000010000000000000007": strings.Repeat("x", 1<<20),
	} {
		m.Put(wal+name, content)
		m.Put(wal+"archive_status/"+name+".ready", "")
	}
	found := runner.AllFindings(in.Action(t, "db1", "patroni", "status").Show(t.Context(),
		in.Observer(t, "db1", "patroni", m)))
	want := fmt.Sprintf("&& mv %s.ready %[1]s.done && mv %s.ready %[2]s.done'` on db1; then run `pgrun site.yml`; "+
		"then run `pgrun backup.yml`", first, second)
	if len(found) != 1 || !strings.HasSuffix(found[0].String(), want) || found[0].Stops != runner.Restore {
		t.Errorf("%+v", found)
	}
}

func TestStatusOfSuspendedProcesses(t *testing.T) {
	for host, want := range map[string]string{
		"db1": "PostgreSQL on db1 hangs, and does not answer new connections: to continue process 70",
		"db2": "WAL replay has stalled on db2: It is 128 MB behind what it has received. " +
			"Its startup process is suspended: to continue process 71",
	} {
		m, in := newMachine(t, "db1"), threeMembers(nil)
		apply(t, in, host, m, false)
		m.Put("/var/lib/postgresql/17/orders/postmaster.pid", "70\n")
		pid := map[string]int{"db1": 70, "db2": 71}[host]
		m.Put(fmt.Sprintf("/proc/%d/stat", pid), fmt.Sprintf("%d (postgres) T 1 70", pid))
		m.unarchived = `{"replay":{"position":"0/3000000","backlog":128000000,"pid":71}}`
		s, err := in.Action(t, host, "patroni", "status").Show(t.Context(), in.Observer(t, host, "patroni", m))
		if err != nil || len(roletest.Causes(s)) != 1 || !strings.HasPrefix(roletest.Causes(s)[0], want) {
			t.Errorf("%s: %q, %v", host, roletest.Causes(s), err)
		}
	}
}

func TestApplyRefusesASuspendedServer(t *testing.T) {
	m, in := newMachine(t, "db1"), threeMembers(nil)
	apply(t, in, "db1", m, false)
	m.Put("/var/lib/postgresql/17/orders/postmaster.pid", "70\n")
	m.Put("/proc/70/stat", "70 (postgres) T 1 70")
	if _, err := in.Apply(t, "db1", "patroni", m, false); !runner.IsRefused(err) ||
		!strings.Contains(err.Error(), "kill -CONT 70") {
		t.Errorf("got %v, want a refusal with the cure", err)
	}
}

func TestStatusNamesADatabaseThatIsReadOnlyForItsOwner(t *testing.T) {
	const plain = "{name: app, owner: app}"
	const frozen = "{name: app, owner: app, settings: {default_transaction_read_only: on}}"
	for _, c := range []struct{ database, scope, want string }{
		{plain, `{"database":"app"}`, `ALTER ROLE ALL IN DATABASE \"app\" RESET`},
		{plain, `{"role":"app"}`, `ALTER ROLE \"app\" RESET`},
		{plain, `{"role":"reports"}`, ""},
		{plain, `{"database":"other"}`, ""},
		{plain, `{"database":"app"}], "barred":["app"`, ""},
		{frozen, `{"database":"app"}`, ""},
	} {
		m := newMachine(t, "db1")
		apply(t, threeMembers(nil), "db1", m, false)
		m.unarchived = `{"readonly":[` + c.scope + `]}`
		in := threeMembers(map[string]string{"postgres": "{roles: [{name: app}], databases: [" + c.database + "]}"})
		status, err := in.Action(t, "db1", "patroni", "status").Show(t.Context(), in.Observer(t, "db1", "patroni", m))
		if err != nil {
			t.Fatal(err)
		}
		if f, found := findFinding(status, "read_only"); found != (c.want != "") || !strings.Contains(f.String(), c.want) {
			t.Errorf("%s, %s: got %q", c.database, c.scope, f.String())
		}
	}
}

func TestStatusNamesCommitsThatWaitWhileAllMembersRespond(t *testing.T) {
	status := showMember(t, "db1", func(m *machine) { m.waits = `{"sync":{"names":"*","level":"on"}}` })
	if f, _ := findFinding(status, "wait for a synchronous replica"); f.Stops != runner.Writes {
		t.Errorf("%+v", status.Findings)
	}
}
