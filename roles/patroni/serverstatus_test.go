package patroni_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

func TestStatusOfConnections(t *testing.T) {
	for free, want := range map[int]string{
		10: "",
		3:  "PostgreSQL on db1 has only 3 of its 100 connections left; the role app has 90: to end its sessions",
		0:  "all connections of PostgreSQL on db1 are in use, so it rejects new clients; the role app has 90: ",
	} {
		m, in := newMachine(t, "db1"), threeMembers(nil)
		apply(t, in, "db1", m, false)
		m.unarchived = fmt.Sprintf(`{"free":%d,"limit":100,"holder":{"role":"app","sessions":90}}`, free)
		found := runner.AllFindings(in.Action(t, "db1", "patroni", "status").Show(t.Context(),
			in.Observer(t, "db1", "patroni", m)))
		if len(found) != min(1, len(want)) ||
			want != "" && (!strings.HasPrefix(found[0].Text, want) || found[0].Broken != (free == 0)) {
			t.Errorf("%d free: %+v", free, found)
		}
	}
}

func TestStatusOfEmptySegments(t *testing.T) {
	const wal, first, second = "/var/lib/postgresql/17/orders/pg_wal/", "000000010000000000000005", "000000010000000000000006"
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
	want := fmt.Sprintf("&& mv %s.ready %[1]s.done && mv %s.ready %[2]s.done'` on db1, then run site.yml, then run "+
		"`pgrun backup.yml`", first, second)
	if len(found) != 1 || !strings.HasSuffix(found[0].Text, want) || found[0].Stops != runner.Restore {
		t.Errorf("%+v", found)
	}
}
