package loading

import (
	"context"

	"github.com/pgrun/pgrun/internal/pg/scram"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/reload"
)

const readVerifier = `SELECT pg_catalog.json_build_object('is_replica', pg_catalog.pg_is_in_recovery(), 'verifier',
  (SELECT rolpassword FROM pg_catalog.pg_authid WHERE rolname OPERATOR(pg_catalog.=) :'role'));
`

// keepPasswords returns the former configuration with each new password that the database has or is about to get.
func (m localMember) keepPasswords(ctx context.Context, r modules.Reader, e reload.Edit) ([]byte, error) {
	if e.Path != conf.Path {
		return e.Former, nil
	}
	former, err := parseConfig(e.Former)
	if err != nil {
		return nil, err
	}
	latest, err := parseConfig(e.Latest)
	if err != nil {
		return nil, err
	}
	text := e.Former
	for use, login := range latest.PostgreSQL.Authentication {
		if login.Password == former.PostgreSQL.Authentication[use].Password {
			continue
		}
		stored := struct {
			IsReplica bool   `json:"is_replica"`
			Verifier  string `json:"verifier"`
		}{IsReplica: true}
		// A server that does not respond is not the leader that sets passwords.
		_ = m.server.Query(ctx, r, "postgres", readVerifier, map[string]string{"role": login.Username}, &stored)
		isLeaderGoingOn := stored.IsReplica && e.IsAcceptedElsewhere
		if !isLeaderGoingOn && !scram.Verifies(stored.Verifier, login.Password) {
			continue
		}
		text, err = conf.Set(text, map[string]any{"password": login.Password}, "postgresql", "authentication", use)
		if err != nil {
			return nil, err
		}
	}
	return text, nil
}
