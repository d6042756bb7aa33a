package failover

import (
	"testing"

	"github.com/pgrun/pgrun/internal/pg/pgcollation"
)

func TestOnlyTheLibrariesOfAPrimaryThatHasFinishedAreTrusted(t *testing.T) {
	old, next := pgcollation.Libraries{Glibc: "2.36", ICU: "72"}, pgcollation.Libraries{Glibc: "2.41", ICU: "72"}
	glibc := pgcollation.Providers{Glibc: true}
	settled := CollationRecord{Primary: "a", Libraries: old}
	rebuilding := CollationRecord{Primary: "a", Libraries: next, Rebuild: &Rebuild{Changed: glibc}}
	for name, c := range map[string]struct {
		record    CollationRecord
		own       pgcollation.Libraries
		isTrusted bool
		changed   pgcollation.Providers
	}{
		"no record":                            {own: old},
		"the same libraries":                   {record: settled, own: old, isTrusted: true},
		"another glibc":                        {settled, next, false, glibc},
		"the former glibc, during the rebuild": {rebuilding, old, false, glibc},
		"the new glibc, during the rebuild":    {rebuilding, next, false, glibc},
	} {
		if c.record.vouchesFor(c.own) != c.isTrusted || c.record.listChanged(c.own) != c.changed {
			t.Errorf("%s: %v, %v", name, c.record.vouchesFor(c.own), c.record.listChanged(c.own))
		}
	}
}
