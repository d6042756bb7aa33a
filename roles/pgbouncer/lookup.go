package pgbouncer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/internal/pg/pgoptions"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/runner"
)

// loginBody is the query that returns the SCRAM verifier of a role that may log in through the pooler. It excludes
// superusers and replication roles, which could harm the cluster. A role whose password is missing or has expired may
// still have a certificate, so it gets [noPassword]. NULL would not do: PgBouncer would accept the password "md5".
const loginBody = `SELECT r.rolname::pg_catalog.text, CASE WHEN r.rolpassword IS NOT NULL
    AND (r.rolvaliduntil IS NULL OR r.rolvaliduntil OPERATOR(pg_catalog.>) pg_catalog.now()) THEN r.rolpassword
    ELSE '` + noPassword + `' END
  FROM pg_catalog.pg_authid r
  WHERE r.rolname OPERATOR(pg_catalog.=) $1 AND r.rolcanlogin AND NOT r.rolsuper AND NOT r.rolreplication`

// noPassword is a SCRAM verifier that no password matches: its keys are all zeros. It must be well-formed, or PgBouncer
// would take it for a password in plain text.
const noPassword = "SCRAM-SHA-256$4096:AAAAAAAAAAAAAAAAAAAAAA==$" + zeroKey + ":" + zeroKey

const zeroKey = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="

// loginFunction is the SQL function with which the pooler looks up a password verifier. The pooler's database role may
// call only this function and [settingsFunction].
func loginFunction() runner.Object {
	return runner.Object{
		Name: "function " + Name + ".login",
		Is: `SELECT pg_catalog.to_json(EXISTS (SELECT FROM pg_catalog.pg_proc p JOIN pg_catalog.pg_namespace n ON n.oid OPERATOR(pg_catalog.=) p.pronamespace
  WHERE n.nspname OPERATOR(pg_catalog.=) 'pgbouncer' AND p.proname OPERATOR(pg_catalog.=) 'login' AND p.prosecdef AND p.proretset
    AND pg_catalog.pg_get_userbyid(p.proowner) OPERATOR(pg_catalog.=) 'postgres'
    AND pg_catalog.array_to_string(p.proconfig, ',') OPERATOR(pg_catalog.=) '` + pgoptions.SafeSearchPath + `'
    AND pg_catalog.array_to_string(p.proacl, ',') OPERATOR(pg_catalog.=) 'postgres=X/postgres,pgbouncer=X/postgres'
    AND p.prosrc OPERATOR(pg_catalog.=) $body$` + loginBody + `$body$));
`,
		Make: `BEGIN;
CREATE SCHEMA IF NOT EXISTS pgbouncer;
ALTER SCHEMA pgbouncer OWNER TO postgres;
DROP FUNCTION IF EXISTS pgbouncer.login(pg_catalog.text);
CREATE FUNCTION pgbouncer.login(pg_catalog.text) RETURNS TABLE (name pg_catalog.text, secret pg_catalog.text) LANGUAGE sql STABLE SECURITY DEFINER
  SET search_path = pg_catalog AS $body$` + loginBody + `$body$;
REVOKE ALL ON FUNCTION pgbouncer.login(pg_catalog.text) FROM PUBLIC;
GRANT USAGE ON SCHEMA pgbouncer TO pgbouncer;
GRANT EXECUTE ON FUNCTION pgbouncer.login(pg_catalog.text) TO pgbouncer;
COMMIT;
`,
	}
}

// retryTimeout is how long the pooler gets for a new login to the server. It tries once a second.
const retryTimeout = 5 * time.Second

// clearFailedLookups makes the pooler forget that it could not log in to look up passwords. It remembers that for any
// time, through RELOAD and RECONNECT, and tries again only after it has rejected another client. So pgrun is that
// client. The caller has seen that the server accepts the pooler.
//
// Bounded: by PgBouncer's server_login_retry.
func (r *Role) clearFailedLookups(ctx context.Context, t *runner.Target) error {
	all, err := runningProcesses(ctx, t)
	if err != nil {
		return err
	}
	for _, p := range all {
		if !r.isLookupPoolEmpty(ctx, t.Observer, p) {
			continue
		}
		lookUp := func(ctx context.Context, h modules.Host) error { return r.causeLookup(ctx, h, t.View, p) }
		change := modules.Change{
			Label:   modules.VerbWait.Of("until PgBouncer can look up passwords"),
			Summary: "its last attempt may have failed", Waits: true, Apply: lookUp,
		}
		if err := t.Ensure(ctx, modules.Always("PgBouncer looks up passwords", change)); err != nil {
			return err
		}
	}
	return nil
}

// causeLookup logs in until the pooler no longer reports a failed login of its own.
//
// Bounded: by PgBouncer's server_login_retry.
func (r *Role) causeLookup(ctx context.Context, h modules.Host, v *runner.View, p process) error {
	where := fmt.Sprintf("host=%s port=%d", p.Sockets(), r.Port)
	for end := time.Now().Add(retryTimeout); ; {
		lookup := pooling.TryLookup(ctx, h, psqlPath(v), where)
		if lookup != pooling.LookupRejected && lookup != pooling.LookupFailing {
			return ctx.Err()
		}
		if time.Now().After(end) {
			failure := errors.New("PgBouncer cannot log in to look up passwords, so it rejects new clients")
			return modules.Hint(journald.WithQuote(ctx, h, allUnits, failure), "run site.yml without --tags")
		}
		if err := modules.Pause(ctx, 200*time.Millisecond); err != nil {
			return err
		}
	}
}
