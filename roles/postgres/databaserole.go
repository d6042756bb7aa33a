package postgres

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// The database roles that Patroni and pgrun use.
const (
	Superuser  = "postgres"
	Replicator = "replicator"
	RewindUser = "rewind_user"
	Probe      = "pgrun_probe"
	Monitor    = "pgrun_monitor"
)

// DatabaseRole is a role inside the database server.
type DatabaseRole struct {
	// The role's name.
	Name string `yaml:"name"`
	// The password: printable ASCII, of 8 bytes or more. The host computes a
	// SCRAM-SHA-256 verifier from it, so neither the server nor its log sees the
	// password. A role without one cannot log in over TCP. An existing password
	// stays when none is given.
	Password config.Secret `yaml:"password"`
	// Makes a role that cannot log in and only groups others.
	NoLogin bool `yaml:"nologin"`
	// Makes the role a superuser, which bypasses all permission checks.
	Superuser bool `yaml:"superuser"`
	// Lets the role create databases.
	CreateDB bool `yaml:"createdb"`
	// Lets the role create roles.
	CreateRole bool `yaml:"createrole"`
	// Lets the role stream the WAL.
	Replication bool `yaml:"replication"`
	// Lets the role bypass row-level security.
	BypassRLS bool `yaml:"bypassrls"`
	// The most connections that the role may have at once; 0, the default, and -1
	// are no limit.
	ConnectionLimit int `yaml:"connection_limit"`
	// Roles whose privileges this one has. Other memberships are left alone,
	// unless member_of_exact is true.
	MemberOf []string `yaml:"member_of"`
	// Revokes memberships that member_of does not list. It is false by default,
	// since applications may grant some themselves.
	MemberOfExact bool `yaml:"member_of_exact"`
	// When the password expires: 2026-12-31 (the beginning of that day, in UTC),
	// 2026-12-31T18:00:00+01:00, or infinity. Without it the date stays as it
	// is, so that a lost line does not let an expired role in again.
	ValidUntil string `yaml:"valid_until"`
	// Settings that the role's sessions begin with. Where they are given, the
	// role's other settings are reset; {} resets all.
	Settings map[string]any `yaml:"settings"`
	// The same for sessions in one database, by its name.
	SettingsIn map[string]map[string]any `yaml:"settings_in"`
	// Whether there is such a role: present, the default, or absent. If the role
	// owns something, has privileges or is connected, the run ends before anything
	// is changed and says what is in the way. Keep the line: without it the role
	// stays.
	State string `yaml:"state"`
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
	Limit       int    `json:"limit"`
	Password    string `json:"password"`
	Until       int64  `json:"until"` // seconds since 1970; 0 is for ever
	Ended       bool   `json:"ended"` // its password
	Sessions    int    `json:"sessions"`
}

func (d DatabaseRole) step(t *runner.Target, v *survey) modules.Module {
	return v.step("role "+d.Name, func(cluster *liveCluster) (*modules.Change, error) {
		plan := d.plan(cluster.Roles[d.Name])
		if plan.summary == "" {
			return nil, nil
		}
		values := map[string]string{"name": d.Name, "until": d.until()}
		if plan.password {
			stored, err := verifier(d.Password.Reveal())
			if err != nil {
				return nil, modules.Hint(err, "write another password for the role %s", d.Name)
			}
			t.Hide(stored)
			values["verifier"] = stored
		}
		return v.exec(plan.summary, plan.before, plan.after, plan.text, values), nil
	})
}

// rolePlan is what has to be done about a role.
type rolePlan struct {
	summary, before, after string
	text                   string // SQL
	password               bool   // needs a verifier
}

// plan compares the wanted with the live role; nil is one that is not there.
func (d DatabaseRole) plan(live *liveRole) rolePlan {
	sql, before := mute, ""
	missing := live == nil
	if missing {
		sql += "CREATE ROLE :\"name\";\n"
		live = &liveRole{Limit: -1}
	} else {
		before = lines(live.attributes(), password(live.Password != ""))
	}
	var reasons []string
	attributes := live.attributes()
	if others := differing(attributes, d.attributes()); others != "" {
		attributes = d.attributes()
		sql += "ALTER ROLE :\"name\" " + options(attributes) + ";\n"
		reasons = append(reasons, "other attributes: "+others)
	}
	other := d.Password.IsSet() && !Verifies(live.Password, d.Password.Reveal())
	if other {
		sql += "ALTER ROLE :\"name\" PASSWORD :'verifier';\n"
		reasons = append(reasons, "another password")
	}
	if d.ValidUntil != "" && ends(d.ValidUntil) != live.Until {
		sql += "ALTER ROLE :\"name\" VALID UNTIL :'until';\n"
		attributes += "\nvalid until: " + d.until()
		reasons = append(reasons, "its password expires at another time")
	}
	p := rolePlan{summary: strings.Join(reasons, ", "), before: before, text: sql + "COMMIT;\n", password: other}
	p.after = lines(attributes, password(other || live.Password != ""))
	if missing {
		p.summary = "is not there"
	} else if other {
		p.after = lines(attributes, "password: another one")
	}
	return p
}

func (d DatabaseRole) attributes() string {
	return liveRole{
		Login: !d.NoLogin, Superuser: d.Superuser, CreateDB: d.CreateDB, CreateRole: d.CreateRole,
		Replication: d.Replication, BypassRLS: d.BypassRLS, Limit: cmp.Or(d.ConnectionLimit, -1),
	}.attributes()
}

func (l liveRole) attributes() string {
	return fmt.Sprintf("login: %t\nsuperuser: %t\ncreatedb: %t\ncreaterole: %t\nreplication: %t\nbypassrls: %t\nconnection limit: %d",
		l.Login, l.Superuser, l.CreateDB, l.CreateRole, l.Replication, l.BypassRLS, l.Limit)
}

// options are attributes as SQL has them: LOGIN NOSUPERUSER ... CONNECTION LIMIT 5.
func options(attributes string) string {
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

// differing names the attributes that are not alike.
func differing(live, wanted string) string {
	var names []string
	others := strings.Split(wanted, "\n")
	for i, line := range strings.Split(live, "\n") {
		if line != others[i] {
			name, _, _ := strings.Cut(line, ":")
			names = append(names, name)
		}
	}
	return strings.Join(names, ", ")
}

func password(has bool) string {
	if has {
		return "password: one is set"
	}
	return "password: none"
}

// until is valid_until as PostgreSQL takes it.
func (d DatabaseRole) until() string {
	if end := ends(d.ValidUntil); end != 0 {
		return time.Unix(end, 0).UTC().Format(time.RFC3339)
	}
	return "infinity"
}

// ends is a time in seconds since 1970; 0 is never, and -1 no time.
func ends(text string) int64 {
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

// membership grants a role to another, with all that follows from it.
func membership(v *survey, member, group string) modules.Module {
	return v.step("role "+member+" in "+group, func(live *liveCluster) (*modules.Change, error) {
		why, before, text := "is no member", "", `GRANT :"group" TO :"member"`
		if i := slices.IndexFunc(live.Members, func(m liveMember) bool { return m.Group == group && m.Member == member }); i >= 0 {
			if !live.Members[i].Partial {
				return nil, nil
			}
			why, before = "is a member without the privileges, or without SET ROLE", member+" in "+group+", in part\n"
		}
		if live.Options {
			text += " WITH INHERIT TRUE, SET TRUE"
		}
		return v.exec(why, before, member+" in "+group+"\n", text+";\n", map[string]string{"member": member, "group": group}), nil
	})
}

// noOthers takes back memberships that are not named.
func (d DatabaseRole) noOthers(v *survey) modules.Module {
	return v.step("role "+d.Name+" in no other", func(live *liveCluster) (*modules.Change, error) {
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
		return v.exec("is a member of others", before, "", text+"COMMIT;\n", values), nil
	})
}
