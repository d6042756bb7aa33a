package importer

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"

	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/modules/quote"
)

// factRights has a rightsHistory under the import's ID, in the new cluster's copy of the first database.
const factRights factKind = "rights"

// rightsHistory tells what one side has removed from what the other has added. It has the new cluster's names, and
// only digests of passwords. pgrun 0.6.0 kept none.
type rightsHistory struct {
	Format release.Format `json:"format"`
	// Seen is all that the source has had during the import.
	Seen rights `json:",omitempty"`
	// Switched is what the new cluster had when the sides last agreed, from the switchover on.
	Switched rights `json:",omitempty"`
}

// MarshalJSON writes a list, since JSON has only strings as keys.
func (all rights) MarshalJSON() ([]byte, error) {
	rows := make([]rightRow, 0, len(all))
	for r, value := range all {
		rows = append(rows, rightRow{right: r, Value: value})
	}
	return json.Marshal(rows)
}

// UnmarshalJSON reads what MarshalJSON has written.
func (all *rights) UnmarshalJSON(text []byte) error {
	var rows []rightRow
	err := json.Unmarshal(text, &rows)
	*all = rights{}
	for _, row := range rows {
		(*all)[row.right] = row.Value
	}
	return err
}

func (all rights) digestPasswords() rights {
	digested := all.without(func(r right) bool { return r.Kind == kindPassword })
	for r, value := range all {
		if r.Kind == kindPassword && value != hiddenPassword {
			digested[r] = fmt.Sprintf("%x", sha256.Sum256([]byte(value)))
		}
	}
	return digested
}

// addSeen keeps the first password of each role, so that the switchover can name those that have changed.
func (h *rightsHistory) addSeen(sent rights) {
	seen := sent.digestPasswords()
	for r, value := range h.Seen {
		if !seen.has(r) || r.Kind == kindPassword {
			seen[r] = value
		}
	}
	h.Seen = seen
}

// loadHistory finds no store before the first database has been created.
func (x *rightsTransfer) loadHistory(ctx context.Context, admin *session) error {
	if len(x.links) == 0 {
		return nil
	}
	// The link's own session may be in the cluster while this task rehearses on a scratch server.
	store := x.describeLocal(x.links[0].database)
	exists, err := admin.queryBool(ctx, `SELECT datallowconn AND datconnlimit OPERATOR(pg_catalog.<>) '-2'
FROM pg_catalog.pg_database WHERE datname OPERATOR(pg_catalog.=) `+quote.Literal(store.database))
	if !exists {
		return err
	}
	defer store.close(ctx)
	stored, err := store.readFacts(ctx, factRights)
	if stored != nil {
		x.store = store
	}
	if stored[x.ID] == "" {
		return err
	}
	text, err := base64.StdEncoding.DecodeString(stored[x.ID])
	if err != nil {
		return err
	}
	return json.Unmarshal(text, &x.history)
}

// saveHistory uses base64, since the database's encoding may lack a character of a comment or a name.
func (x *rightsTransfer) saveHistory(ctx context.Context, next rightsHistory) error {
	if x.store == nil || maps.Equal(next.Seen, x.history.Seen) && maps.Equal(next.Switched, x.history.Switched) {
		return nil
	}
	text, err := json.Marshal(next)
	if err != nil {
		return err
	}
	defer x.store.close(ctx)
	return x.store.exec(ctx, factRights.formatStore(facts{x.ID: base64.StdEncoding.EncodeToString(text)}))
}
