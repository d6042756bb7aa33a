package serverlimits

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/internal/psql"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const readOnlySetting = "default_transaction_read_only"

// ReadOnlyScope is a place that sets default_transaction_read_only: a configuration file, or else ALTER DATABASE or
// ALTER ROLE. An empty name stands for all.
type ReadOnlyScope struct {
	Database, Role, File string
	IsOff                bool
}

// SelectReadOnly is SQL for a list of ReadOnlyScope, in the order of their precedence. The value in pgrun's own session
// shows nothing, since that is always read-only.
const SelectReadOnly = `ARRAY(SELECT pg_catalog.json_build_object('database', d.datname, 'role', r.rolname,
    'isoff', item OPERATOR(pg_catalog.!~*) '=(on|[ty1])')
  FROM pg_catalog.pg_db_role_setting s CROSS JOIN pg_catalog.unnest(s.setconfig) item
  LEFT JOIN pg_catalog.pg_database d ON d.oid OPERATOR(pg_catalog.=) s.setdatabase
  LEFT JOIN pg_catalog.pg_roles r ON r.oid OPERATOR(pg_catalog.=) s.setrole
  WHERE pg_catalog.starts_with(item, 'default_transaction_read_only=') ORDER BY setrole DESC, setdatabase DESC)
OPERATOR(pg_catalog.||) ARRAY(SELECT pg_catalog.json_build_object('file', sourcefile,
    'isoff', setting OPERATOR(pg_catalog.!~*) '^(on|[ty1])') FROM pg_catalog.pg_show_all_file_settings()
  WHERE pg_catalog.lower(name) OPERATOR(pg_catalog.=) 'default_transaction_read_only' ORDER BY seqno DESC LIMIT 1)`

func (s ReadOnlyScope) isApplied(role, database string) bool {
	return cmp.Or(s.Database, database) == database && cmp.Or(s.Role, role) == role
}

// isByAlterSystem reports whether every member reports the setting by itself.
func (s ReadOnlyScope) isByAlterSystem() bool { return path.Base(s.File) == "postgresql.auto.conf" }

// isWanted reports whether the inventory has the setting.
func (s ReadOnlyScope) isWanted(section *postgres.Role, database string) bool {
	if s.File != "" {
		settings, _ := section.Settings()
		return settings[readOnlySetting] != ""
	}
	return slices.ContainsFunc(section.Databases, func(d postgres.Database) bool {
		return d.Name == database && d.Settings[readOnlySetting] != nil
	}) || slices.ContainsFunc(section.Roles, func(r postgres.DatabaseRole) bool {
		return r.Name == s.Role && (r.Settings[readOnlySetting] != nil || r.SettingsIn[s.Database][readOnlySetting] != nil)
	})
}

// CheckReadOnly reports a primary that is read-only for all, and the inventory's databases that are read-only for their
// owners, unless the inventory says so. Other roles are often read-only on purpose.
func CheckReadOnly(ctx context.Context, o *runner.Observer, scopes []ReadOnlyScope, barred []string,
) (findings []runner.Finding) {
	section := runner.Section[*postgres.Role](o.View)
	for _, s := range scopes {
		i := slices.IndexFunc(section.Databases, func(d postgres.Database) bool {
			return s.isApplied(d.Owner, d.Name) && !s.isWanted(section, d.Name) && !slices.Contains(barred, d.Name)
		})
		switch {
		case s.IsOff, s.isByAlterSystem():
		case s.File != "" && !s.isWanted(section, ""):
			f := s.toFinding(ctx, o, "")
			if !slices.ContainsFunc(scopes, func(other ReadOnlyScope) bool { return other.IsOff }) {
				f.Stops, f.Hinders = runner.Writes, 0
			}
			findings = append(findings, f)
		case i >= 0:
			findings = append(findings, s.toFinding(ctx, o, section.Databases[i].Name))
		}
	}
	return findings
}

func (s ReadOnlyScope) toFinding(ctx context.Context, o *runner.Observer, database string) runner.Finding {
	f := runner.Finding{
		Code: fault.ReadOnlyDefault, Object: cmp.Or(s.File, cmp.Or(s.Database, "*")+"/"+cmp.Or(s.Role, "*")),
		Layer: runner.LayerClients, Kind: runner.FaultCause, Hinders: runner.Writes,
		Harm: "clients of " + nameDatabase(database) + " cannot write",
	}
	if s.File != "" {
		f.Harm = "clients cannot write on " + o.Host.Name
		return f.Cure(readOnlySetting+" is on for all databases",
			advice.Say("if that is wanted, add it to postgres.parameters; otherwise, ").Add(s.adviseRemoval(ctx, o)).
				Add(adviseDisconnect(o.View)))
	}
	what := readOnlySetting + " is on in " + nameDatabase(database)
	if s.Role != "" {
		what, f.Harm = what+" for "+nameRole(s.Role), nameRole(s.Role)+" cannot write in "+nameDatabase(database)
	}
	return f.Cure(what,
		advice.Say("if that is wanted, add it to the inventory's settings; otherwise, ").Add(s.adviseReset(o.View)).
			Add(adviseDisconnect(o.View)))
}

// adviseDisconnect is for PgBouncer 1.26 and later, which give each client the value that the pool has cached.
func adviseDisconnect(v *runner.View) (cure advice.Text) {
	if v.Size("poolers") == 0 {
		return cure
	}
	return advice.Say("; if PgBouncer's clients then still cannot write, ").Run("reconnect.yml", "-e", "disconnect=true")
}

func (s ReadOnlyScope) adviseRemoval(ctx context.Context, o *runner.Observer) advice.Text {
	shared, _ := rest.Of(o.Host).Config(ctx, o) // a silent Patroni is another fault
	if _, isShared := rest.Parameters(shared)[readOnlySetting]; isShared {
		return advice.RunOn(o.Host.Name, health.Patronictl+" edit-config --force -p "+readOnlySetting+"=null")
	}
	remove := fmt.Sprintf(`sudo -u postgres sed -i '/^\s*%s/Id' %s`, readOnlySetting, quote.ShellIfNeeded(s.File))
	return advice.RunOn(o.Host.Name, remove).Say("; then ").Add(psql.Run(o.Host, "SELECT pg_catalog.pg_reload_conf()"))
}

// examineReadOnly leaves the errors to a client's SET only if a new session could write. A default that may be meant is
// a fault only while its errors go on.
func (x *examination) examineReadOnly(ctx context.Context) {
	const read = "SELECT pg_catalog.to_json(" + SelectReadOnly + ");\n"
	scopes, _ := query[[]ReadOnlyScope](ctx, x.Observer, "postgres", read, nil)
	i := slices.IndexFunc(scopes, func(s ReadOnlyScope) bool { return s.isApplied(x.suspect.Role, x.suspect.Database) })
	if i < 0 || scopes[i].IsOff {
		return
	}
	goOn, isWanted := x.logged.Withdraw(x.suspect), scopes[i].isWanted(x.section, x.suspect.Database)
	if scopes[i].isByAlterSystem() || !goOn && (isWanted || x.suspect.Count < minInsistent) {
		return
	}
	f := scopes[i].toFinding(ctx, x.Observer, x.suspect.Database)
	if isWanted {
		f = f.WithCure(advice.Say("stop the client that writes, or turn the setting off in the inventory and ").
			Run("site.yml").Add(adviseDisconnect(x.View)))
	}
	x.findings = append(x.findings, f)
}

// plainName matches the names that need no quotes in SQL or in a shell.
var plainName = regexp.MustCompile(`^[a-z0-9_]*$`)

// adviseReset also ends the idle sessions, since those of a pool would keep the setting.
func (s ReadOnlyScope) adviseReset(v *runner.View) advice.Text {
	if !plainName.MatchString(s.Database + s.Role) {
		return advice.Say("reset it with ALTER DATABASE or ALTER ROLE, and let the clients reconnect")
	}
	target, sessions := "ROLE ALL", "state = 'idle' AND client_addr IS NOT NULL AND backend_type = 'client backend'"
	if s.Role != "" {
		target, sessions = `ROLE \"`+s.Role+`\"`, "state = 'idle' AND usename = '"+s.Role+"'"
	}
	if s.Database != "" {
		target, sessions = target+` IN DATABASE \"`+s.Database+`\"`, "state = 'idle' AND datname = '"+s.Database+"'"
	}
	reset := psql.Run(v.Host, "SET "+readOnlySetting+" TO off", "ALTER "+target+" RESET "+readOnlySetting,
		"SELECT pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.pg_stat_activity WHERE "+sessions)
	return advice.Say("to reset it and end the idle sessions, ").Add(reset)
}
