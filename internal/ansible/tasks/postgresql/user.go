package postgresql

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules/quote"
)

type user struct {
	Login
	Database     string     `param:"login_db|db"`
	Name         string     `param:"name|user,required"`
	State        string     `param:"state" choices:"present,absent"`
	NewPassword  *string    `param:"password"`
	Encrypted    bool       `param:"encrypted"`
	KeepPassword bool       `param:"no_password_changes"`
	Flags        string     `param:"role_attr_flags"`
	Expires      string     `param:"expires"`
	ConnLimit    *int       `param:"conn_limit"`
	Comment      *string    `param:"comment"`
	FailOnUser   bool       `param:"fail_on_user|fail_on_role"`
	Settings     *yaml.Node `param:"configuration"`
	ResetOthers  bool       `param:"reset_unspecified_configuration"`
	Quote        bool       `param:"quote_configuration_values"`
}

type userResult struct {
	module.Result
	User    string   `json:"user"`
	Removed *bool    `json:"user_removed,omitempty"`
	Queries []string `json:"queries"`
}

const settingItem = `\s*([\pL\d_.+-]+|"[^"]+"|'[^'\\]*')\s*`

var (
	roleFlag    = regexp.MustCompile(`^(NO)?(SUPERUSER|CREATEROLE|CREATEDB|INHERIT|LOGIN|REPLICATION|BYPASSRLS)$`)
	settingList = regexp.MustCompile(`^` + settingItem + `(,` + settingItem + `)*$`)
)

// splitKeywords splits a comma-separated list of SQL keywords.
func splitKeywords(list string) []string {
	return strings.Fields(strings.ToUpper(strings.ReplaceAll(list, ",", " ")))
}

func (m *user) Validate() error {
	for _, flag := range splitKeywords(m.Flags) {
		if !roleFlag.MatchString(flag) {
			return fmt.Errorf("role_attr_flags: %q is not an attribute of a role, such as CREATEDB or NOLOGIN", flag)
		}
	}
	if m.Settings != nil && !value.IsMap(m.Settings) {
		return errors.New("configuration: must be a mapping")
	}
	for key, n := range value.Pairs(m.Settings) {
		if text := jinja.Str(n); !m.Quote && (!settingList.MatchString(text) || strings.Contains(text, "--")) {
			return fmt.Errorf("configuration: %s must be a list of names, numbers or quoted strings, because "+
				"quote_configuration_values is false", key.Value)
		}
	}
	return nil
}

func (m *user) Run(ctx context.Context, c *module.Call) (_ module.Outcome, err error) {
	if m.NewPassword != nil && *m.NewPassword != "" {
		c.Hide(*m.NewPassword)
	}
	r := &userResult{User: m.Name}
	r.Queries, err = m.runSession(ctx, c, m.Database, &r.Result, func(s *session) error {
		return m.ensureRole(ctx, s, r)
	})
	return r, err
}

func (m *user) ensureRole(ctx context.Context, s *session, r *userResult) error {
	role, err := s.queryRow(ctx, `SELECT rolsuper AS superuser, rolcreaterole AS createrole, rolcreatedb AS createdb,
rolinherit AS inherit, rolcanlogin AS login, rolreplication AS replication, rolbypassrls AS bypassrls, rolconnlimit,
pg_catalog.to_json(rolconfig) AS settings, pg_catalog.shobj_description(oid, 'pg_authid') AS comment,
pg_catalog.has_table_privilege('pg_catalog.pg_authid', 'select') AS can_read_password, `+
		formatEquals("rolvaliduntil", cmp.Or(m.Expires, "infinity"))+` AS same_expiry
FROM pg_catalog.pg_roles WHERE `+formatEquals("rolname", m.Name))
	switch {
	case err != nil:
		return err
	case m.State == absent && role == nil:
		return nil
	case m.State == absent:
		return m.dropRole(ctx, s, r)
	}
	password, err := m.planPassword(ctx, s, role)
	if err != nil {
		return err
	}
	settings, err := m.planSettings(role)
	if err != nil {
		return err
	}
	if err := s.execute(ctx, "BEGIN"); err != nil {
		return err
	}
	comment := planComment("ROLE", m.Name, role["comment"], m.Comment)
	if err := s.applyStatements(ctx, slices.Concat(m.planAttributes(role, password), comment, settings)...); err != nil {
		return err
	}
	return s.execute(ctx, "COMMIT")
}

func (m *user) dropRole(ctx context.Context, s *session, r *userResult) error {
	err := s.applyStatements(ctx, "DROP USER "+quote.Identifier(m.Name))
	if r.Removed = new(err == nil); m.FailOnUser {
		return err
	}
	return nil
}

// planAttributes creates the role if it is nil, or alters what differs.
func (m *user) planAttributes(role row, clauses string) []string {
	if role == nil || !m.KeepPassword { // in Ansible, no_password_changes also keeps these two
		if role["same_expiry"] != "t" {
			clauses += formatClause("VALID UNTIL", m.Expires, QuoteString)
		}
		if m.ConnLimit != nil && strconv.Itoa(*m.ConnLimit) != role["rolconnlimit"] {
			clauses += " CONNECTION LIMIT " + strconv.Itoa(*m.ConnLimit)
		}
	}
	for _, flag := range slices.Compact(slices.Sorted(slices.Values(splitKeywords(m.Flags)))) {
		column, negated := strings.CutPrefix(strings.ToLower(flag), "no")
		if role == nil || negated == (role[column] == "t") {
			clauses += " " + flag
		}
	}
	switch {
	case role == nil:
		return []string{"CREATE USER " + quote.Identifier(m.Name) + clauses}
	case clauses != "":
		return []string{"ALTER USER " + quote.Identifier(m.Name) + clauses}
	}
	return nil
}

func (m *user) planSettings(role row) (statements []string, err error) {
	var current []string
	if err := json.Unmarshal([]byte(cmp.Or(role["settings"], "[]")), &current); err != nil {
		return nil, err
	}
	alter := "ALTER ROLE " + quote.Identifier(m.Name)
	for _, setting := range current {
		if key, _, _ := strings.Cut(setting, "="); m.ResetOthers && value.Get(m.Settings, key) == nil {
			statements = append(statements, alter+" RESET "+quote.Identifier(key))
		}
	}
	for key, n := range value.Pairs(m.Settings) {
		text := jinja.Str(n)
		if slices.Contains(current, key.Value+"="+text) {
			continue
		}
		if m.Quote {
			text = QuoteString(text)
		}
		statements = append(statements, alter+" SET "+quote.Identifier(key.Value)+" TO "+text)
	}
	return statements, nil
}
