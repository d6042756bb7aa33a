package restore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/pgtext"
)

// Restored data has the roles of its time, also passwords that have leaked since, and roles that were locked. So the
// restore carries over the present ones from the data that it replaces. That needs no secret of the inventory.
const (
	rolesMarker       = "roles"         // a savedRoles. It has password verifiers, and only root reads markers
	rolesResultMarker = "roles-carried" // a carriedRoles
	maxRolesBytes     = 64 << 20
)

// savedRoles holds the rows of pg_authid and pg_auth_members, as the scripts below write and read them.
type savedRoles struct {
	System      string          `json:"system"`
	Roles       json.RawMessage `json:"roles"`
	Memberships json.RawMessage `json:"memberships"`
}

const readRoles = `SELECT pg_catalog.json_build_object(
  'system', (SELECT system_identifier::pg_catalog.text FROM pg_catalog.pg_control_system()),
  'roles', (SELECT pg_catalog.json_agg(a) FROM pg_catalog.pg_authid a),
  'memberships', (SELECT coalesce(pg_catalog.json_agg(pg_catalog.json_build_object(
    'parent', pg_catalog.pg_get_userbyid(roleid), 'child', pg_catalog.pg_get_userbyid(member))), '[]')
    FROM pg_catalog.pg_auth_members));
`

// carryRoles prints a carriedRoles. A role that is not among the saved ones keeps its objects and its password, and
// loses only LOGIN. Memberships are revoked but not granted.
const carryRoles = `SET log_statement = 'none';
SET log_min_duration_statement = -1;
SET log_min_error_statement = 'panic';
SET client_min_messages = error;
BEGIN;
CREATE TABLE pg_temp.today AS SELECT r.rolname, r.rolpassword, r.rolcanlogin, r.rolvaliduntil, r.rolconnlimit,
    r.rolsuper, r.rolinherit, r.rolcreaterole, r.rolcreatedb, r.rolreplication, r.rolbypassrls
  FROM pg_catalog.json_populate_recordset(NULL::pg_catalog.pg_authid, :'roles') r;
CREATE TABLE pg_temp.revoked AS SELECT parent, child, grantor FROM (
  SELECT pg_catalog.pg_get_userbyid(roleid) AS parent, pg_catalog.pg_get_userbyid(member) AS child, grantor
  FROM pg_catalog.pg_auth_members) g
  WHERE EXISTS (SELECT FROM pg_temp.today WHERE rolname OPERATOR(pg_catalog.=) parent)
    AND EXISTS (SELECT FROM pg_temp.today WHERE rolname OPERATOR(pg_catalog.=) child)
    AND NOT EXISTS (SELECT FROM pg_catalog.json_to_recordset(:'memberships')
      AS (parent pg_catalog.name, child pg_catalog.name)
      WHERE parent OPERATOR(pg_catalog.=) g.parent AND child OPERATOR(pg_catalog.=) g.child);
SELECT pg_catalog.format(CASE WHEN :SERVER_VERSION_NUM OPERATOR(pg_catalog.<) 160000 THEN 'REVOKE %I FROM %I'
  ELSE 'REVOKE %I FROM %I GRANTED BY %I CASCADE' END, parent, child, pg_catalog.pg_get_userbyid(grantor))
  FROM pg_temp.revoked \gexec
WITH changed AS (UPDATE pg_catalog.pg_authid a
  SET rolpassword = t.rolpassword, rolcanlogin = t.rolcanlogin, rolvaliduntil = t.rolvaliduntil,
    rolconnlimit = t.rolconnlimit, rolsuper = t.rolsuper, rolinherit = t.rolinherit, rolcreaterole = t.rolcreaterole,
    rolcreatedb = t.rolcreatedb, rolreplication = t.rolreplication, rolbypassrls = t.rolbypassrls
  FROM pg_temp.today t WHERE t.rolname OPERATOR(pg_catalog.=) a.rolname AND a.oid OPERATOR(pg_catalog.>=) 16384
    AND NOT pg_catalog.to_jsonb(a) OPERATOR(pg_catalog.@>) pg_catalog.to_jsonb(t)
  RETURNING a.rolname
), locked AS (UPDATE pg_catalog.pg_authid a
  SET rolcanlogin = false
  WHERE oid OPERATOR(pg_catalog.>=) 16384 AND rolcanlogin
    AND NOT :'own'::pg_catalog.jsonb OPERATOR(pg_catalog.?) rolname
    AND NOT EXISTS (SELECT FROM pg_temp.today t WHERE t.rolname OPERATOR(pg_catalog.=) a.rolname)
  RETURNING rolname)
SELECT pg_catalog.json_build_object('locked', ARRAY(SELECT rolname FROM locked ORDER BY 1),
  'changed', ARRAY(SELECT rolname FROM changed UNION SELECT child FROM pg_temp.revoked ORDER BY 1));
COMMIT;
`

// carriedRoles says what became of the restored roles.
type carriedRoles struct {
	Changed []string `json:"changed"`
	Locked  []string `json:"locked"`
	// IsCarried is not set if no server could tell the present roles.
	IsCarried bool `json:"carried,omitempty"`

	Format release.Format `json:"format"`
}

// saveRoles returns the step that saves the present roles, if this host's server can tell them.
func (j *job) saveRoles() modules.Module {
	const name = "the present roles"
	return modules.Func{Name: name, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		if running, _ := isServerRunning(ctx, r, j.server.Data); !running {
			return nil, nil
		}
		text, err := j.server.Read(ctx, r, "postgres", readRoles, nil)
		if err != nil { // damaged data may be the reason for the restore
			j.Warn("cannot read the present roles: %v", err)
			return nil, nil
		}
		return &modules.Change{Label: modules.Verb("save").Of(name).Internal(), Summary: "saved",
			Apply: func(ctx context.Context, h modules.Host) error {
				return j.writeMarker(ctx, h, rolesMarker, string(text))
			}}, nil
	}}
}

// loadRoles returns the saved roles, or nil if there are none of the restored cluster.
func (j *job) loadRoles(ctx context.Context, r modules.Reader) (*savedRoles, error) {
	text, err := r.ReadFile(ctx, j.markerPath(rolesMarker), maxRolesBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var saved, restored savedRoles
	if err := json.Unmarshal(text, &saved); err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", j.markerPath(rolesMarker), err)
	}
	err = j.serverIn(j.restoredDir()).Query(ctx, r, "postgres", readRoles, nil, &restored)
	if err != nil || saved.System != restored.System {
		return nil, err
	}
	return &saved, nil
}

func (t target) hasNewestRoles() bool {
	return t.kind == "default" && (t.timeline == "" || t.timeline == latest)
}

// announceRoles says in the plan who can log in afterwards.
func (j *job) announceRoles(ctx context.Context) {
	switch isRunning, _ := isServerRunning(ctx, j, j.server.Data); {
	case j.target.hasNewestRoles():
	case j.request.KeepsRestoredRoles:
		j.Plan(0, "roles get the passwords and attributes of the target, so logins that were revoked since work again")
	case isRunning && !j.isOtherCluster:
		j.Plan(0, "roles keep their present passwords and attributes; one that no longer exists comes back without LOGIN")
	default:
		j.Plan(0, "no role can log in until site.yml has run, because no server can tell the present passwords")
	}
}

// carryOverRoles gives the restored roles their present passwords and attributes, before any client can connect. If
// those are unknown, a restore to an earlier moment locks all roles.
func (j *job) carryOverRoles(ctx context.Context, h modules.Host) error {
	// A clone keeps none of the source's passwords, and with all of the leader's WAL the roles are the present ones.
	if j.request.KeepsRestoredRoles || j.source != "" || j.needsAllWAL() {
		return nil
	}
	saved, err := j.loadRoles(ctx, h)
	if err != nil {
		return err
	}
	result := carriedRoles{IsCarried: saved != nil}
	if saved == nil {
		if j.target.hasNewestRoles() {
			return nil
		}
		saved = &savedRoles{Roles: json.RawMessage("[]"), Memberships: json.RawMessage("[]")}
	}
	own, err := json.Marshal([]string{pgusers.Replicator, pgusers.RewindUser, pgusers.Probe, "pgbouncer"})
	if err != nil {
		return err
	}
	output, err := h.Exec(ctx, j.serverIn(j.restoredDir()).Script(ctx, h, "postgres", carryRoles, map[string]string{
		"roles": string(saved.Roles), "memberships": string(saved.Memberships), "own": string(own),
	}).Command())
	if err != nil {
		return fmt.Errorf("cannot give the restored roles their present passwords and attributes: %w", err)
	}
	if err := json.Unmarshal(pgtext.Escape(output.Stdout), &result); err != nil {
		return fmt.Errorf("cannot read which restored roles have changed: %w", err)
	}
	earlier := j.readCarriedRoles(ctx, h) // of an interrupted run
	for _, name := range earlier.Changed {
		result.Changed = lists.AppendNew(result.Changed, name)
	}
	result.Locked = append(earlier.Locked, result.Locked...)
	text, err := json.Marshal(result)
	if err != nil {
		return err
	}
	return j.writeMarker(ctx, h, rolesResultMarker, string(text))
}

func (j *job) readCarriedRoles(ctx context.Context, r modules.Reader) (result carriedRoles) {
	text, _ := r.ReadFile(ctx, j.markerPath(rolesResultMarker), maxRolesBytes)
	_ = json.Unmarshal(text, &result) // without the marker nothing was changed
	return result
}

func (j *job) reportRoles(result carriedRoles) {
	const unlock = "`pgrun site.yml` lets those of the inventory in again, with its passwords; for another, run " +
		"ALTER ROLE NAME LOGIN"
	const reapply = "; to apply the inventory's again, run `pgrun site.yml`"
	if result.IsCarried {
		j.Advise("its roles keep their present passwords and attributes, but its settings are those of that time" + reapply)
	} else {
		j.Advise("its roles and passwords are those of that time" + reapply)
	}
	if len(result.Changed) > 0 {
		j.Report("these roles had other passwords or rights at that time: "+census.List(result.Changed), 0)
	}
	switch {
	case len(result.Locked) == 0:
	case !result.IsCarried:
		j.Warn("these roles cannot log in, because no server could tell their present passwords: %s. "+unlock,
			census.List(result.Locked))
	default:
		j.Warn("these roles cannot log in, because the replaced data has no role of their name: %s. "+unlock,
			census.List(result.Locked))
	}
}
