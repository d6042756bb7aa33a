package majorupgrade

import (
	"slices"
	"testing"

	"github.com/pgrun/pgrun/roles/internal/batch"
)

func TestEachTableIsInOneBatch(t *testing.T) {
	catalogs := []batch.OID{1247, 1259}
	for _, c := range []struct{ own, sessions, want int }{{0, 4, 1}, {2, 4, 3}, {20, 1, 2}, {300, 1, 16}, {9000, 4, 201}} {
		tables := slices.Clone(catalogs)
		for n := range c.own {
			tables = append(tables, batch.OID(firstUserOID+n))
		}
		batches := splitIntoBatches(tables, c.sessions)
		if len(batches) != c.want || !slices.Equal(batches[len(batches)-1], catalogs) {
			t.Errorf("%+v: %d batches, the last %v", c, len(batches), batches[len(batches)-1])
		}
		if all := slices.Sorted(slices.Values(slices.Concat(batches...))); !slices.Equal(all, tables) {
			t.Errorf("%+v: the batches have %d of %d tables", c, len(all), len(tables))
		}
	}
}
