package pgbackrest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
)

// The status said that all is well, with the timers stopped and the only backup deleted.
func TestStatusOfNeglectedBackups(t *testing.T) {
	for _, x := range []struct{ timer, folders, reference, want string }{
		{"active", "20261221-010003F\nbackup.info\n", "null", "[]"},
		{"inactive", "20261221-010003F\n", "null", "[pgrun-backup-trial.timer is stopped"},
		{"active", "backup.info\n", "null", "[the files of the backup 20261221-010003F are gone"},
		{"active", "20261221-010003F\n", `["20261214-010003F"]`, "[the files of the backup 20261214-010003F are gone"},
	} {
		c, h := inventory(t, password+"\nschedule: {full: '', diff: ''}"), machine()
		h.SetUnit(modules.Unit{Name: "pgbackrest.service", ActiveState: "active", UnitFileState: "enabled"})
		h.SetUnit(modules.Unit{Name: "pgrun-backup-trial.timer", ActiveState: x.timer})
		h.Say(strings.Replace(full, `"label":`, `"reference":`+x.reference+`,"label":`, 1), "pgbackrest", "info")
		h.Say(x.folders, listsBackups()...)
		s, err := c.Action(t, "backup1", "pgbackrest", "status").Show(t.Context(), c.Observer(t, "backup1", "pgbackrest", h))
		if err != nil || !strings.HasPrefix(fmt.Sprint(s.Faults), x.want) {
			t.Errorf("%q, %v; want %s", s.Faults, err, x.want)
		}
	}
}

func listsBackups() []string {
	return []string{"pgbackrest", "repo-ls", "--stanza=orders", "--repo=1", "--io-timeout=3", "backup/orders"}
}
