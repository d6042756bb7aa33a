package census

import (
	"fmt"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/roles/internal/pgtext"
)

// Prepared is a prepared transaction. Censuses do not compare them, because their coordinator may end them at any time.
type Prepared struct {
	GID      string `json:"gid"`
	Database string `json:"database"`
	Seconds  int64  `json:"seconds"` // since PREPARE TRANSACTION
}

// SelectPrepared is an SQL expression that returns the server's PreparedList. A replica shows none.
const SelectPrepared = `(SELECT pg_catalog.json_agg(pg_catalog.json_build_object('gid', gid, 'database', database,
    'seconds', extract(epoch FROM pg_catalog.now() OPERATOR(pg_catalog.-) prepared)::pg_catalog.int8) ORDER BY prepared)
  FROM pg_catalog.pg_prepared_xacts)`

// PreparedList is a list of prepared transactions, the oldest first.
type PreparedList []Prepared

// Labels returns the transactions as messages name them.
func (l PreparedList) Labels() (labels []string) {
	for _, p := range l {
		labels = append(labels, Object{Database: p.Database, Name: pgtext.QuoteLiteral(p.GID)}.Label())
	}
	return labels
}

// HasOlderThan reports whether a transaction was prepared at least that long ago.
func (l PreparedList) HasOlderThan(age time.Duration) bool {
	return len(l) > 0 && time.Duration(l[0].Seconds)*time.Second >= age
}

// Advice names the transactions and the commands that end them. The list must not be empty.
func (l PreparedList) Advice() advice.Text {
	return advice.Format("%s. End each in its database, as its coordinator has decided: `COMMIT PREPARED %s` or "+
		"`ROLLBACK PREPARED %[2]s`", List(l.Labels()), pgtext.QuoteLiteral(l[0].GID))
}

// KeepPrepared returns the Change that announces that the prepared transactions move to a promoted standby cluster.
func (c *Census) KeepPrepared() Change {
	if len(c.Prepared) == 0 {
		return Change{}
	}
	return Change{Text: fmt.Sprintf("these prepared transactions stay open on the new primary, where no logical slot "+
		"can be created until they end: %s", c.Prepared.Advice())}
}
