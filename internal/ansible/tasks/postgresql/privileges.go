package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
)

const (
	allInSchema  = "ALL_IN_SCHEMA"
	defaultPrivs = "default_privs"
	group        = "group"
	// allDefault lists the kinds of objects that ALL_DEFAULT stands for.
	allDefault = "TABLES,FUNCTIONS,SEQUENCES,TYPES"
)

var (
	privilegeName = regexp.MustCompile(`^(SELECT|INSERT|UPDATE|DELETE|TRUNCATE|REFERENCES|TRIGGER|MAINTAIN|CREATE|` +
		`CONNECT|TEMPORARY|TEMP|EXECUTE|USAGE|SET|ALTER_SYSTEM|ALL)$`)
	implicitRole = regexp.MustCompile(`(?i)^(PUBLIC|CURRENT_USER|SESSION_USER|CURRENT_ROLE)$`)
)

type privileges struct {
	Login
	Database    string `param:"login_db|db|database,required"`
	State       string `param:"state" choices:"present,absent"`
	Privileges  string `param:"privs|priv"`
	Type        string `param:"type"`
	Objects     string `param:"objs|obj"`
	Schema      string `param:"schema"`
	Roles       string `param:"roles|role,required"`
	TargetRoles string `param:"target_roles"`
	GrantOption *bool  `param:"grant_option|admin_option"`
	FailOnRole  bool   `param:"fail_on_role"`
}

type privilegesResult struct {
	module.Result
	Queries []string `json:"queries"`
}

func (m *privileges) Validate() error {
	for _, name := range splitKeywords(m.Privileges) {
		if !privilegeName.MatchString(name) {
			return fmt.Errorf("privs: %q is not a privilege, such as SELECT or USAGE", name)
		}
	}
	switch kind, known := listACLCatalogs()[m.Type]; {
	case !known:
		return fmt.Errorf("type: must be one of %s, not %q",
			strings.Join(slices.Sorted(maps.Keys(listACLCatalogs())), ", "), m.Type)
	case m.Schema != "" && !kind.inSchema:
		return fmt.Errorf(`objects of type %s are in no schema: remove "schema"`, m.Type)
	case m.Objects == "" && m.Type != "database":
		return fmt.Errorf(`type %s needs "objs"`, m.Type)
	case m.Objects == allInSchema && kind.table != "pg_class" && kind.table != "pg_proc":
		return errors.New("objs: ALL_IN_SCHEMA works only for tables, sequences, functions and procedures")
	case (m.Privileges == "") != (m.Type == group):
		return errors.New(`type "group" takes no "privs", and every other type needs them`)
	}
	return nil
}

func (m *privileges) Run(ctx context.Context, c *module.Call) (_ module.Outcome, err error) {
	m.Objects, m.Schema = cmp.Or(m.Objects, m.Database), cmp.Or(m.Schema, "public")
	forSchemas := m.Type == defaultPrivs && strings.EqualFold(m.Objects, "schemas")
	if !listACLCatalogs()[m.Type].inSchema || m.Schema == "not-specified" || forSchemas {
		m.Schema = ""
	}
	if m.TargetRoles != "" && m.Type != defaultPrivs {
		c.Warn("target_roles has an effect only with type: default_privs")
	}
	r := &privilegesResult{}
	r.Queries, err = m.runSession(ctx, c, m.Database, &r.Result, func(s *session) error {
		grantees, err := m.formatGrantees(ctx, s)
		if grantees == "" {
			return err
		}
		sql, err := m.formatStatements(ctx, s, grantees)
		if err != nil {
			return err
		}
		return s.commitIfChanged(ctx, sql, m.formatACLQuery())
	})
	return r, err
}

// formatGrantees lists the roles that exist.
func (m *privileges) formatGrantees(ctx context.Context, s *session) (string, error) {
	var grantees []string
	for name := range strings.SplitSeq(m.Roles, ",") {
		switch role, err := s.queryRow(ctx, "SELECT oid FROM pg_catalog.pg_roles WHERE "+formatEquals("rolname", name)); {
		case err != nil:
			return "", err
		case implicitRole.MatchString(name):
			grantees = append(grantees, strings.ToUpper(name))
		case role != nil:
			grantees = append(grantees, quote.Identifier(name))
		case m.FailOnRole:
			return "", fmt.Errorf("the role %q does not exist: create it first, or set fail_on_role: false", name)
		default:
			s.Warn(fmt.Sprintf("the role %q does not exist, so it is skipped", name))
		}
	}
	return strings.Join(grantees, ","), nil
}

func (m *privileges) formatStatements(ctx context.Context, s *session, grantees string) (string, error) {
	if m.Type == defaultPrivs {
		return m.formatDefaults(grantees)
	}
	what, err := m.formatObjects(ctx, s)
	if err != nil {
		return "", err
	}
	option := "ADMIN OPTION"
	if m.Type != group {
		what, option = m.formatPrivileges()+" ON "+what, "GRANT OPTION"
	}
	switch grant := "GRANT " + what + " TO " + grantees; {
	case m.State == absent:
		return "REVOKE " + what + " FROM " + grantees + ";", nil
	case m.GrantOption == nil:
		return grant + ";", nil
	case *m.GrantOption:
		return grant + " WITH " + option + ";", nil
	default:
		return grant + ";\nREVOKE " + option + " FOR " + what + " FROM " + grantees + ";", nil
	}
}

func (m *privileges) formatPrivileges() string {
	return strings.ReplaceAll(strings.Join(splitKeywords(m.Privileges), ","), "_", " ")
}

func (m *privileges) formatObjects(ctx context.Context, s *session) (string, error) {
	names := strings.Split(m.Objects, ",")
	switch {
	case m.Objects == allInSchema:
		return "ALL " + strings.ToUpper(m.Type) + "S IN SCHEMA " + quote.Identifier(m.Schema), nil
	case m.Type == group:
		return quoteList(names, quote.Identifier), nil
	case !m.isRoutine():
		return strings.ReplaceAll(m.Type, "_", " ") + " " + quoteList(names, m.qualifyName), nil
	}
	for at, written := range names {
		// The server parses the signature from a literal, so that argument types cannot bring SQL.
		name, arguments, _ := strings.Cut(written, "(")
		signature := m.qualifyName(name) + "(" + strings.ReplaceAll(arguments, ":", ",")
		found, err := s.queryRow(ctx, "SELECT "+QuoteString(signature)+"::pg_catalog.regprocedure AS signature")
		if err != nil {
			return "", modules.Hint(fmt.Errorf("objs: %s: %w", written, err), "write a signature as name(int:text)")
		}
		names[at] = found["signature"]
	}
	return m.Type + " " + strings.Join(names, ","), nil
}

func (m *privileges) isRoutine() bool { return m.Type == "function" || m.Type == "procedure" }

func (m *privileges) qualifyName(name string) string {
	if m.Schema == "" {
		return quote.Identifier(name)
	}
	return quote.Identifier(m.Schema) + "." + quote.Identifier(name)
}

// formatDefaults replaces default privileges. As in Ansible, state "absent" revokes all of them, whatever is named.
func (m *privileges) formatDefaults(grantees string) (string, error) {
	kinds := m.Objects
	if kinds == "ALL_DEFAULT" || m.State == absent {
		kinds = allDefault
	}
	quoteRoles := func(list string) string { return quoteList(strings.Split(list, ","), quote.Identifier) }
	alter := "ALTER DEFAULT PRIVILEGES" + formatClause("FOR ROLE", m.TargetRoles, quoteRoles) +
		formatClause("IN SCHEMA", m.Schema, quote.Identifier)
	end := ";"
	if m.GrantOption != nil && *m.GrantOption {
		end = " WITH GRANT OPTION;"
	}
	var statements []string
	for _, kind := range splitKeywords(kinds) {
		if kind != "SCHEMAS" && !slices.Contains(splitKeywords(allDefault), kind) {
			return "", fmt.Errorf("objs: default privileges are for %s,SCHEMAS or ALL_DEFAULT, not %q", allDefault, kind)
		}
		statements = append(statements, alter+" REVOKE ALL ON "+kind+" FROM "+grantees+";")
		if m.State != absent {
			statements = append(statements, alter+" GRANT "+m.formatPrivileges()+" ON "+kind+" TO "+grantees+end)
		}
	}
	return strings.Join(statements, "\n"), nil
}
