package sessions

import (
	"testing"

	"github.com/pgrun/pgrun/internal/status/pgcodes"
	"github.com/pgrun/pgrun/roles/internal/status/logfaults"
)

func TestThePoolIsNotBlamedForAWrongStatement(t *testing.T) {
	for _, c := range []struct {
		statement       string
		found           evidence
		suspected, want pgcodes.PoolCause
	}{
		{"TABLE typo", evidence{}, pgcodes.HiddenRelation, pgcodes.NotByPool},
		{"TABLE t", evidence{IsVisible: true}, pgcodes.HiddenRelation, pgcodes.HiddenRelation},
		{"TABLE scratch", evidence{IsTemporary: true}, pgcodes.HiddenRelation, pgcodes.LeftTempTable},
		{"CREATE TABLE t ()", evidence{IsVisible: true}, pgcodes.LeftTempTable, pgcodes.NotByPool},
		{"select from t", evidence{MayRead: true}, pgcodes.ForeignRole, pgcodes.ForeignRole},
		{"select from t for update", evidence{MayRead: true}, pgcodes.ForeignRole, pgcodes.NotByPool},
		{"DELETE FROM t", evidence{MayRead: true}, pgcodes.ForeignRole, pgcodes.NotByPool},
		{"DROP TABLE t", evidence{MayRead: true, MayDoAll: true}, pgcodes.ForeignRole, pgcodes.NotByPool},
	} {
		suspect := logfaults.PoolSuspect{Cause: c.suspected}
		suspect.Last.Statement = c.statement
		if got := c.found.confirmCause(suspect); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
