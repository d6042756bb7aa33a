package objects

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/postgres/internal/tuning"
	"github.com/pgrun/pgrun/runner"
)

// liveSettings are those of a role, a database, a role in a database, or all
// roles.
type liveSettings struct {
	Role     string   `json:"role"`
	Database string   `json:"database"`
	List     []string `json:"list"` // name=value
}

// scope is for whom settings are: sessions of a role, of a database, or both.
type scope struct {
	role, database string
	wanted         map[string]any
}

// scopes are those whose settings the inventory names. These are all then: others of
// the same scope are reset.
func (w *Wanted) scopes() []scope {
	var list []scope
	for _, db := range w.Databases {
		if db.Settings != nil && !db.absent() {
			list = append(list, scope{database: db.Name, wanted: db.Settings})
		}
	}
	for _, role := range present(w.Roles) {
		if role.Settings != nil {
			list = append(list, scope{role: role.Name, wanted: role.Settings})
		}
		for _, name := range slices.Sorted(maps.Keys(role.SettingsIn)) {
			list = append(list, scope{role: role.Name, database: name, wanted: role.SettingsIn[name]})
		}
	}
	return list
}

// EachScope visits the settings of each role and database, with words for whose they are.
func (w *Wanted) EachScope(visit func(settings map[string]any, of string)) {
	for _, c := range w.scopes() {
		visit(c.wanted, "the "+c.String())
	}
}

func (c scope) String() string {
	switch {
	case c.role == "" && c.database == "":
		return "all roles"
	case c.role == "":
		return "database " + c.database
	case c.database == "":
		return "role " + c.role
	}
	return "role " + c.role + " in database " + c.database
}

func (c scope) step(v *survey) modules.Module {
	return v.step("settings of "+c.String(), func(cluster *liveCluster) (*modules.Change, error) {
		live := map[string]string{}
		for _, s := range cluster.Settings {
			if s.Role == c.role && s.Database == c.database {
				for _, line := range s.List {
					name, value, _ := strings.Cut(line, "=")
					live[strings.ToLower(name)] = value // PostgreSQL keeps TimeZone
				}
			}
		}
		text, values := c.plan(live)
		if text == "" {
			return nil, nil
		}
		return v.exec("differ: "+c.summary(live), settingLines(live), settingLines(c.texts()), text, values), nil
	})
}

// texts are the wanted values as PostgreSQL keeps them.
func (c scope) texts() map[string]string {
	texts := map[string]string{}
	for name, value := range c.wanted {
		text, _ := tuning.ValueText(name, value) // Validate has reported invalid values
		texts[strings.ToLower(name)] = text
	}
	return texts
}

// differing are the settings to set and those to reset.
func (c scope) differing(live map[string]string) (set, reset []string) {
	wanted := c.texts()
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		if has, is := live[name]; !is || !slices.Equal(tuning.Elements(name, has), tuning.Elements(name, wanted[name])) {
			set = append(set, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(live)) {
		if _, is := wanted[name]; !is {
			reset = append(reset, name)
		}
	}
	return set, reset
}

// plan is the SQL that makes the live settings the wanted ones.
func (c scope) plan(live map[string]string) (text string, values map[string]string) {
	values = map[string]string{"role": c.role, "database": c.database}
	target := `ALTER ROLE :"role"`
	switch {
	case c.role == "":
		target = `ALTER DATABASE :"database"`
	case c.database != "":
		target += ` IN DATABASE :"database"`
	}
	set, reset := c.differing(live)
	for i, name := range set {
		var list []string
		for j, value := range tuning.Elements(name, c.texts()[name]) {
			key := fmt.Sprintf("v%d_%d", i, j)
			values[key] = value
			list = append(list, ":'"+key+"'")
		}
		text += target + " SET " + identifier(values, fmt.Sprintf("n%d", i), name) + " TO " + strings.Join(list, ", ") + ";\n"
	}
	for i, name := range reset {
		text += target + " RESET " + identifier(values, fmt.Sprintf("r%d", i), name) + ";\n"
	}
	if text == "" {
		return "", nil
	}
	return "BEGIN;\n" + text + "COMMIT;\n", values
}

// summary names the settings that are set or reset.
func (c scope) summary(live map[string]string) string {
	names, reset := c.differing(live)
	for _, name := range reset {
		names = append(names, shownName(name))
	}
	slices.Sort(names)
	if n := len(names) - 10; n > 0 {
		names = append(names[:10], fmt.Sprintf("and %d more", n))
	}
	return strings.Join(names, ", ")
}

// shownName is a setting's name in a message: a database's owner may have made
// it up.
func shownName(name string) string {
	if tuning.ParameterName.MatchString(name) {
		return name
	}
	return strconv.Quote(name)
}

// identifier is a setting's name as psql's variables: a database's owner may
// have made up the name that is reset.
func identifier(values map[string]string, key, name string) string {
	var parts []string
	for i, part := range strings.Split(name, ".") {
		values[fmt.Sprintf("%s_%d", key, i)] = part
		parts = append(parts, fmt.Sprintf(`:"%s_%d"`, key, i))
	}
	return strings.Join(parts, ".")
}

// settingLines are what a diff shows. A setting of an application's own may
// hold a key.
func settingLines(values map[string]string) string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(values)) {
		value := values[name]
		if strings.Contains(name, ".") {
			value = "(not shown)"
		}
		fmt.Fprintf(&text, "%s: %s\n", shownName(name), value)
	}
	return text.String()
}

func validateSettings(v *runner.View, key string, settings map[string]any) {
	for name, value := range settings {
		text, err := tuning.ValueText(name, value)
		switch {
		case !tuning.ParameterName.MatchString(name):
			v.Problem(key, "%q cannot name a setting", name)
		case err != nil:
			v.Problem(key+"."+name, "%v", err)
		case value == nil || text == "":
			v.Problem(key+"."+name, "has no value; what is not named here is reset")
		case slices.Contains([]string{"role", "session_authorization"}, strings.ToLower(name)):
			v.Problem(key+"."+name, "would run every session as another role")
		}
	}
}
