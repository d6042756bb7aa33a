package objects

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/postgres/tuning"
	"github.com/pgrun/pgrun/runner"
)

// liveSettings are the settings of a role, a database, a role in a database, or all roles.
type liveSettings struct {
	Role     string   `json:"role"`
	Database string   `json:"database"`
	List     []string `json:"list"` // name=value
}

// scope is the set of sessions that settings apply to: those of a role, a database, or both.
type scope struct {
	role, database string
	wanted         map[string]any
}

// managedScopes returns the scopes (a role, a database, or a role in a database) that have settings in the inventory.
// In these scopes, pgrun resets every setting that the inventory does not list.
func (w *Wanted) managedScopes() []scope {
	var list []scope
	for _, db := range w.Databases {
		if db.Settings != nil && !db.isAbsent() {
			list = append(list, scope{database: db.Name, wanted: db.Settings})
		}
	}
	for _, role := range withoutAbsent(w.Roles) {
		if role.Settings != nil {
			list = append(list, scope{role: role.Name, wanted: role.Settings})
		}
		for _, name := range slices.Sorted(maps.Keys(role.SettingsIn)) {
			list = append(list, scope{role: role.Name, database: name, wanted: role.SettingsIn[name]})
		}
	}
	return list
}

// EachScope calls visit with the settings of each role and database, and a description of their scope.
func (w *Wanted) EachScope(visit func(settings map[string]any, of string)) {
	for _, c := range w.managedScopes() {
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

func (c scope) ensureStep(v *catalogCache) modules.Module {
	return v.newStep("settings of "+c.String(), func(cluster *liveCluster) (*modules.Change, error) {
		live := map[string]string{}
		for _, s := range cluster.Settings {
			if s.Role == c.role && s.Database == c.database {
				for _, line := range s.List {
					name, value, _ := strings.Cut(line, "=")
					live[strings.ToLower(name)] = value // PostgreSQL preserves case, as in TimeZone
				}
			}
		}
		text, values := c.planSQL(live)
		if text == "" {
			return nil, nil
		}
		diff := c.summarizeDiff(live)
		shown := description{
			label:   modules.VerbUpdate.Of("settings of " + c.String()).Because(diff),
			summary: "differ: " + diff, before: settingLines(live), after: settingLines(c.wantedValues()),
		}
		return v.scriptChange(shown, text, values), nil
	})
}

// restoreSettings reverts what an extension's script has done to the settings of a database, if the inventory has them.
// postgis_topology, for example, extends the search path.
func (w *Wanted) restoreSettings(ctx context.Context, h modules.Host, v *catalogCache, database string) error {
	at := slices.IndexFunc(w.Databases, func(d Database) bool { return d.Name == database && d.Settings != nil })
	if at < 0 {
		return nil
	}
	v.live = nil
	change, err := scope{database: database, wanted: w.Databases[at].Settings}.ensureStep(v).Check(ctx, h)
	if err != nil {
		return err
	}
	if change == nil {
		return nil
	}
	return change.Apply(ctx, h)
}

// wantedValues returns the inventory's values in the format that PostgreSQL stores.
func (c scope) wantedValues() map[string]string {
	texts := map[string]string{}
	for name, value := range c.wanted {
		text, _ := tuning.ValueText(name, value) // Validate has reported invalid values
		texts[strings.ToLower(name)] = text
	}
	return texts
}

// diffSettings returns the settings to set and those to reset.
func (c scope) diffSettings(live map[string]string) (set, reset []string) {
	wanted := c.wantedValues()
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

// planSQL returns the SQL that changes the live settings to the inventory's.
func (c scope) planSQL(live map[string]string) (text string, values map[string]string) {
	values = map[string]string{"role": c.role, "database": c.database}
	target := `ALTER ROLE :"role"`
	switch {
	case c.role == "":
		target = `ALTER DATABASE :"database"`
	case c.database != "":
		target += ` IN DATABASE :"database"`
	}
	set, reset := c.diffSettings(live)
	for i, name := range set {
		var list []string
		for j, value := range tuning.Elements(name, c.wantedValues()[name]) {
			key := fmt.Sprintf("v%d_%d", i, j)
			values[key] = value
			list = append(list, ":'"+key+"'")
		}
		text += target + " SET " + settingIdentifier(values, fmt.Sprintf("n%d", i), name) + " TO " + strings.Join(list,
			", ") + ";\n"
	}
	for i, name := range reset {
		text += target + " RESET " + settingIdentifier(values, fmt.Sprintf("r%d", i), name) + ";\n"
	}
	if text == "" {
		return "", nil
	}
	return "BEGIN;\n" + text + "COMMIT;\n", values
}

// summarizeDiff names the settings that are set or reset.
func (c scope) summarizeDiff(live map[string]string) string {
	names, reset := c.diffSettings(live)
	for _, name := range reset {
		names = append(names, shownName(name))
	}
	slices.Sort(names)
	return strings.Join(lists.Abridge(names, 10), ", ")
}

// shownName quotes an unusual setting name for a message, since a database owner can choose any name.
func shownName(name string) string {
	if tuning.ParameterName.MatchString(name) {
		return name
	}
	return strconv.Quote(name)
}

// settingIdentifier passes a setting's name through psql variables, so that it is quoted. The name of a setting to
// reset is untrusted, since a database owner may have chosen it.
func settingIdentifier(values map[string]string, key, name string) string {
	var parts []string
	for i, part := range strings.Split(name, ".") {
		values[fmt.Sprintf("%s_%d", key, i)] = part
		parts = append(parts, fmt.Sprintf(`:"%s_%d"`, key, i))
	}
	return strings.Join(parts, ".")
}

// settingLines formats settings for a diff. It hides the values of custom settings, which may contain secrets.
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

// validateSettings checks the settings of a role, which is a member of groups, or those of a database.
func validateSettings(v *runner.View, key string, settings map[string]any, groups []string) {
	for name, value := range settings {
		text, err := tuning.ValueText(name, value)
		switch {
		case !tuning.ParameterName.MatchString(name):
			v.Problem(key, "%q is not a valid setting name", name)
		case err != nil:
			v.Problem(key+"."+name, "%v", err)
		case value == nil || text == "":
			v.Problem(key+"."+name, "has no value; to reset the setting, remove it from the inventory")
		case strings.EqualFold(name, "session_authorization"),
			strings.EqualFold(name, "role") && !slices.Contains(groups, text):
			v.Problem(key+"."+name, "would run every session as another role, which only a member of that role may do: "+
				"give the login role `member_of: [%s]` and `settings: {role: %[1]s}`", shownName(text))
		}
	}
}
