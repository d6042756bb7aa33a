package drift

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/internal/postgres/pgserver"
	"github.com/pgrun/pgrun/roles/postgres"
)

// Settings that Patroni writes to postgresql.conf are managed. The same setting made with ALTER SYSTEM overrides
// Patroni's: without synchronous_standby_names no commit waits.
func TestUnmanaged(t *testing.T) {
	for _, c := range []struct {
		name, file, setting string
		unmanaged, taken    bool
	}{
		{"Patroni's own", "postgresql.conf", "synchronous_standby_names", false, false},
		{"Patroni's own, by ALTER SYSTEM", "postgresql.auto.conf", "synchronous_standby_names", true, true},
		{"of the inventory, by ALTER SYSTEM", "postgresql.auto.conf", "work_mem", true, true},
		{"shared and of the inventory", "postgresql.auto.conf", "wal_keep_size", true, true},
		{"another, by ALTER SYSTEM", "postgresql.auto.conf", "seq_page_cost", true, false},
		{"of an included file, whatever is asked for", "/etc/sysctl.d/x.conf", "vm.swappiness", true, false},
		{"of a recovery", "postgresql.auto.conf", "recovery_target_time", false, false},
	} {
		x := memberState{Asked: Asked{Server: postgres.Server{Data: "/data"}}, wanted: map[string]string{"work_mem": "4MB",
			"wal_keep_size": "128MB"}}
		x.Entries = []pgserver.Entry{{File: "/data/" + c.file, Line: 1, Name: c.setting, Text: "x"}}
		list := x.findUnmanaged()
		taken := Asked{Unmanaged: "report"}.settingsToRevert(list)
		if strings.HasPrefix(c.file, "/") {
			x.Entries[0].File = c.file
			list = x.findUnmanaged()
			taken = Asked{Unmanaged: "remove"}.settingsToRevert(list)
		}
		if (len(list) == 1) != c.unmanaged || (len(taken) == 1) != c.taken {
			t.Errorf("%s: unmanaged %v, taken back %v", c.name, list, taken)
		}
	}
}
