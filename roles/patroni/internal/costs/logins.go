package costs

import (
	"context"
	"strings"
	"time"

	"github.com/pgrun/pgrun/roles/internal/logins"
	"github.com/pgrun/pgrun/roles/internal/postgres/objects"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
)

const readSessions = `SELECT coalesce(pg_catalog.json_agg(s), '[]') FROM (SELECT usename, datname, client_addr, ssl
  FROM pg_catalog.pg_stat_activity a LEFT JOIN pg_catalog.pg_stat_ssl t ON a.pid OPERATOR(pg_catalog.=) t.pid
  WHERE backend_type OPERATOR(pg_catalog.=) 'client backend') s;
`

func (s server) listSessions(ctx context.Context) (sessions []logins.Session, err error) {
	err = s.db.Query(ctx, s, "postgres", readSessions, nil, &sessions)
	return sessions, err
}

type liveRole struct {
	CanLogIn    bool   `json:"rolcanlogin"`
	Verifier    string `json:"rolpassword"`
	Limit       int    `json:"rolconnlimit"`
	HasExpired  bool   `json:"expired"`
	Sessions    int    `json:"sessions"`
	IsOnReplica bool   `json:"replica"`
}

const readRoles = `SELECT pg_catalog.json_object_agg(rolname, r) FROM (SELECT rolname, rolcanlogin, rolpassword,
    rolconnlimit, rolvaliduntil OPERATOR(pg_catalog.<) pg_catalog.now() AS expired,
    pg_catalog.pg_is_in_recovery() AS replica, (SELECT pg_catalog.count(pid) FROM pg_catalog.pg_stat_activity
      WHERE usesysid OPERATOR(pg_catalog.=) a.oid AND client_port IS NOT NULL) AS sessions
  FROM pg_catalog.pg_authid a) r;
`

func measureRoles(ctx context.Context, s server) error {
	var roles map[string]liveRole
	if err := s.db.Query(ctx, s, "postgres", readRoles, nil, &roles); err != nil {
		return err
	}
	for _, wanted := range s.wanted.Roles {
		live, exists := roles[wanted.Name]
		if !exists {
			continue
		}
		for _, item := range live.compare(wanted) {
			item.Key, item.Sessions = "postgres.roles["+wanted.Name+"]."+item.Key, live.Sessions
			item.Text += " (" + costrule.Sessions + ")"
			if !live.IsOnReplica || s.HasChanged(item.Key) { // a replica may not have replayed an earlier change
				s.Add(item)
			}
		}
	}
	return nil
}

// compare returns the costs of making the role the wanted one. Their keys are relative to the role's entry.
func (r liveRole) compare(wanted postgres.DatabaseRole) (items []costrule.Item) {
	switch {
	case wanted.State == "absent":
		return []costrule.Item{{Key: "state", Kind: runner.CostData, Text: "drops the role"}}
	case !r.CanLogIn:
		return nil
	case wanted.NoLogin:
		return []costrule.Item{{Key: "nologin", Text: "refuses the role's logins"}}
	}
	password := wanted.Password.Reveal()
	if password != "" && strings.HasPrefix(r.Verifier, "SCRAM") && !objects.Verifies(r.Verifier, password) {
		items = append(items, costrule.Item{Key: "password", Text: "refuses logins with the old password"})
	}
	if limit := wanted.ConnectionLimit; limit > 0 && (r.Limit < 0 || limit < r.Limit) {
		items = append(items, costrule.Item{Key: "connection_limit", Text: "refuses logins beyond the new limit"})
	}
	if !r.HasExpired && isPast(wanted.ValidUntil) {
		items = append(items, costrule.Item{Key: "valid_until", Text: "expires the role's password at once"})
	}
	return items
}

func isPast(date string) bool {
	for _, layout := range []string{time.DateOnly, time.RFC3339} {
		if moment, err := time.Parse(layout, date); err == nil {
			return moment.Before(time.Now())
		}
	}
	return false
}

// measureHBA counts the sessions that the present pg_hba.conf admits, and the wanted one rejects.
func measureHBA(ctx context.Context, s server, wanted []string) error {
	text, err := s.ReadFile(ctx, s.db.Data+"/pg_hba.conf", 0)
	if err != nil {
		return err
	}
	sessions, err := s.listSessions(ctx)
	if err != nil {
		return err
	}
	if count := logins.CountLockouts(sessions, strings.Split(string(text), "\n"), wanted); count > 0 {
		s.Add(costrule.Item{
			Key: s.ChooseKey("", "postgres.hba"), Text: "pg_hba.conf keeps " + costrule.Sessions + " from reconnecting",
			Sessions: count, IsEndless: true,
		})
	}
	return nil
}
