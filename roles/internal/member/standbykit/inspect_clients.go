package standbykit

import (
	"context"
	"encoding/json"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// PlainClients are the source's clients without TLS. They are not stored with its census: sessions come and go, so
// every run would rewrite the file.
type PlainClients struct {
	Roles    []string `json:"roles"`
	IsHidden bool     `json:"hidden"` // the replication role sees only its own sessions
}

// ReadPlainClients is the query for PlainClients.
const ReadPlainClients = `SELECT pg_catalog.json_build_object(
'hidden', NOT pg_catalog.pg_has_role('pg_read_all_stats', 'USAGE'),
'roles', (SELECT pg_catalog.json_agg(DISTINCT usename) FROM pg_catalog.pg_stat_activity a
  JOIN pg_catalog.pg_stat_ssl s ON s.pid OPERATOR(pg_catalog.=) a.pid
  WHERE NOT ssl AND client_addr IS NOT NULL AND datid IS NOT NULL AND usename OPERATOR(pg_catalog.<>) current_user));
`

// FindPlainClients returns none if this cluster admits clients without TLS.
func (a *Inspection) FindPlainClients(ctx context.Context) (clients PlainClients) {
	if runner.Section[*pki.Role](a.View).HostRule() != "hostssl" {
		return clients
	}
	text, err := a.querySource(ctx, "target_session_attrs=primary", modules.Script{Text: ReadPlainClients})
	if err == nil {
		err = json.Unmarshal(text, &clients)
	}
	if err != nil {
		a.Warn("it is not known which clients of %s use no TLS: %v", PartnerName(a.View), err)
	}
	return clients
}

// SortingAdvice is for a source that sorts text differently.
const SortingAdvice = "its indexes on text could give wrong results. Use hosts with the source's operating system, " +
	"or set cluster.standby_reindex: true, which rebuilds the indexes before clients can connect"

// MayReindex reports whether cluster.standby_reindex is set.
func MayReindex(v *runner.View) bool { return runner.Section[*cluster.Role](v).StandbyReindex }
