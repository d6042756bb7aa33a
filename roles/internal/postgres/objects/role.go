package objects

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/runner"
)

// Role mirrors postgres.DatabaseRole.
type Role struct {
	Name                                                             string
	Password                                                         config.Secret
	NoLogin, Superuser, CreateDB, CreateRole, Replication, BypassRLS bool
	ConnectionLimit                                                  int
	MemberOf                                                         []string
	MemberOfExact                                                    bool
	ValidUntil                                                       string
	Settings                                                         map[string]any
	SettingsIn                                                       map[string]map[string]any
	State                                                            string
}

// liveRole is a row of pg_authid.
type liveRole struct {
	Name        string `json:"name"`
	Login       bool   `json:"login"`
	Superuser   bool   `json:"superuser"`
	CreateDB    bool   `json:"createdb"`
	CreateRole  bool   `json:"createrole"`
	Replication bool   `json:"replication"`
	BypassRLS   bool   `json:"bypassrls"`
	NoInherit   bool   `json:"noinherit"`
	Limit       int    `json:"limit"`
	Password    string `json:"password"`
	Until       int64  `json:"until"` // seconds since 1970; 0 means no expiry
	Ended       bool   `json:"ended"` // the password has expired
	Sessions    int    `json:"sessions"`
	Pooled      int    `json:"pooled"` // the idle sessions of PgBouncer among them
}

func (d Role) ensureStep(t *runner.Target, v *catalogCache) modules.Module {
	d.ConnectionLimit = cmp.Or(d.ConnectionLimit, defaultConnectionLimit(t.View))
	return v.newStep("role "+d.Name, func(live *liveCluster) (*modules.Change, error) {
		plan := d.planSQL(live.Roles[d.Name])
		if plan.summary == "" {
			return nil, nil
		}
		if cluster.IsHardened(t.Host) { // an auditor must see the change, and pgaudit redacts the password
			plan.text = strings.Replace(plan.text, "SET pgaudit.log = 'none';\n", "", 1)
		}
		values := map[string]string{"name": d.Name, "until": d.validUntilSQL()}
		if plan.password {
			d.warnOfPooledClients(t, live.Roles[d.Name])
			stored, err := newVerifier(d.Password.Reveal())
			if err != nil {
				return nil, modules.Hint(err, "choose another password for the role %s", d.Name)
			}
			t.Hide(stored)
			values["verifier"] = stored
		}
		return v.scriptChange(plan.description, plan.text, values), nil
	})
}

// rolePlan is the change that a role needs.
type rolePlan struct {
	description
	text     string // SQL
	password bool   // needs a verifier
}

// planSQL compares the inventory's role with the live one, which is nil if it does not exist.
func (d Role) planSQL(live *liveRole) rolePlan {
	sql, before := suppressLogging, ""
	missing := live == nil
	if missing {
		sql += "CREATE ROLE :\"name\";\n"
		live = &liveRole{Limit: -1}
	} else {
		before = joinLines(live.formatAttributes(), passwordLine(live.Password != ""))
	}
	var reasons, changed []string
	attributes := live.formatAttributes()
	if others, values := diffAttributes(attributes, d.formatAttributes()); others != "" {
		attributes = d.formatAttributes()
		sql += "ALTER ROLE :\"name\" " + attributesSQL(attributes) + ";\n"
		reasons = append(reasons, "different attributes: "+others)
		changed = append(changed, values)
	}
	other := d.Password.IsSet() && !Verifies(live.Password, d.Password.Reveal())
	if other {
		sql += "ALTER ROLE :\"name\" PASSWORD :'verifier';\n"
		reasons = append(reasons, "different password")
		changed = append(changed, "password")
	}
	if d.ValidUntil != "" && parseExpiry(d.ValidUntil) != live.Until {
		sql += "ALTER ROLE :\"name\" VALID UNTIL :'until';\n"
		attributes += "\nvalid until: " + d.validUntilSQL()
		reasons = append(reasons, "different password expiry")
		changed = append(changed, "valid until "+d.validUntilSQL())
	}
	p := rolePlan{text: sql + "COMMIT;\n", password: other}
	p.label = modules.VerbUpdate.Of("role " + d.Name).Because(strings.Join(changed, ", "))
	p.summary, p.before = strings.Join(reasons, ", "), before
	p.after = joinLines(attributes, passwordLine(other || live.Password != ""))
	if missing {
		p.label, p.summary = modules.VerbCreate.Of("role "+d.Name), "does not exist"
	} else if other {
		p.after = joinLines(attributes, "password: changed")
	}
	return p
}

func (d Role) formatAttributes() string {
	return liveRole{
		Login: !d.NoLogin, Superuser: d.Superuser, CreateDB: d.CreateDB, CreateRole: d.CreateRole,
		Replication: d.Replication, BypassRLS: d.BypassRLS, Limit: cmp.Or(d.ConnectionLimit, -1),
	}.formatAttributes()
}

func (l liveRole) formatAttributes() string {
	return fmt.Sprintf("login: %t\nsuperuser: %t\ncreatedb: %t\ncreaterole: %t\nreplication: %t\nbypassrls: "+
		"%t\nconnection limit: %d",
		l.Login, l.Superuser, l.CreateDB, l.CreateRole, l.Replication, l.BypassRLS, l.Limit)
}

// attributesSQL converts attributes to SQL: LOGIN NOSUPERUSER ... CONNECTION LIMIT 5.
func attributesSQL(attributes string) string {
	var words []string
	for line := range strings.SplitSeq(attributes, "\n") {
		word, value, _ := strings.Cut(line, ": ")
		switch value {
		case "true":
		case "false":
			word = "no" + word
		default:
			word += " " + value
		}
		words = append(words, strings.ToUpper(word))
	}
	return strings.Join(words, " ")
}

// diffAttributes names the attributes that differ, and returns their wanted values as in SQL: NOLOGIN.
func diffAttributes(live, wanted string) (nameList, valueList string) {
	var names, values []string
	others := strings.Split(wanted, "\n")
	for i, line := range strings.Split(live, "\n") {
		if line != others[i] {
			name, _, _ := strings.Cut(line, ":")
			names, values = append(names, name), append(values, attributesSQL(others[i]))
		}
	}
	return strings.Join(names, ", "), strings.Join(values, ", ")
}

func passwordLine(has bool) string {
	if has {
		return "password: set"
	}
	return "password: none"
}

// validUntilSQL returns valid_until in PostgreSQL's format.
func (d Role) validUntilSQL() string {
	if end := parseExpiry(d.ValidUntil); end != 0 {
		return time.Unix(end, 0).UTC().Format(time.RFC3339)
	}
	return "infinity"
}

// parseExpiry returns a time in seconds since 1970, 0 for no expiry, or -1 if the string is invalid.
func parseExpiry(text string) int64 {
	if text == "" || text == "infinity" {
		return 0
	}
	for _, form := range []string{time.DateOnly, time.RFC3339} {
		if end, err := time.Parse(form, text); err == nil && end.Unix() > 0 {
			return end.Unix()
		}
	}
	return -1
}

// membershipStep returns the step that makes one database role a member of another.
func membershipStep(v *catalogCache, member, group string) modules.Module {
	return v.newStep("role "+member+" in "+group, func(live *liveCluster) (*modules.Change, error) {
		why, before, text := "is not a member", "", `GRANT :"group" TO :"member"`
		same := func(m liveMember) bool { return m.Group == group && m.Member == member }
		// A NOINHERIT role gets a plain GRANT, as in PostgreSQL 15, and its existing memberships keep their options.
		inherits := live.Roles[member] == nil || !live.Roles[member].NoInherit
		if i := slices.IndexFunc(live.Members, same); i >= 0 {
			if !live.Members[i].Partial || !inherits {
				return nil, nil
			}
			why, before = "is a member without the privileges, or without SET ROLE", member+" in "+group+", in part\n"
		}
		if live.Options && inherits {
			text += " WITH INHERIT TRUE, SET TRUE"
		}
		values := map[string]string{"member": member, "group": group}
		shown := description{
			label:   modules.Verb("grant").Of("role " + group + " to " + member),
			summary: why, before: before, after: member + " in " + group + "\n",
		}
		return v.scriptChange(shown, text+";\n", values), nil
	})
}

// exactMembershipStep revokes memberships that member_of does not list.
func (d Role) exactMembershipStep(v *catalogCache) modules.Module {
	return v.newStep("role "+d.Name+" has no other memberships", func(live *liveCluster) (*modules.Change, error) {
		text, before, values := "BEGIN;\n", "", map[string]string{"member": d.Name}
		for i, m := range live.Members {
			if m.Member != d.Name || slices.Contains(d.MemberOf, m.Group) {
				continue
			}
			key := fmt.Sprintf("g%d", i)
			values[key] = m.Group
			revoke := `REVOKE :"` + key + `" FROM :"member"`
			if len(m.Grantors) == 0 {
				text += revoke + ";\n"
			}
			for j, grantor := range m.Grantors {
				by := fmt.Sprintf("%sby%d", key, j)
				values[by] = grantor
				text += revoke + ` GRANTED BY :"` + by + "\";\n"
			}
			before += d.Name + " in " + m.Group + "\n"
		}
		if before == "" {
			return nil, nil
		}
		revoked := strings.ReplaceAll(strings.TrimSpace(before), "\n", ", ")
		shown := description{
			label:   modules.Verb("revoke").Of("memberships").Because(revoked),
			summary: "is a member of other roles", before: before,
		}
		return v.scriptChange(shown, text+"COMMIT;\n", values), nil
	})
}
