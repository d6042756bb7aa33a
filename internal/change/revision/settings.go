package revision

import (
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// settingKey matches the key of a setting of PostgreSQL, PgBouncer or pgBackRest, and captures the setting's name.
var settingKey = regexp.MustCompile(
	`^(?:(?:postgres|pgbouncer)\.parameters|postgres\..*\]\.settings(?:_in\.[^.]+)?|pgbackrest\.options\.[^.]+)\.(.+)`)

// ListSecretSettings returns the lower-case names of the settings in a section whose values a revision withholds.
func ListSecretSettings(files *config.Files, role string, section *yaml.Node) (names []string) {
	if !slices.Contains([]string{"postgres", "pgbouncer", "pgbackrest"}, role) {
		return nil
	}
	for key, l := range (Inventory{Files: files}).ListSection(role, section, section).leaves {
		if match := settingKey.FindStringSubmatch(key); match != nil && l.isSecret {
			names = append(names, strings.ToLower(match[1]))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// SettingMayHoldSecret reports whether a revision would withhold the value of a setting, wherever it came from.
func SettingMayHoldSecret(name, value string) bool { return mayHoldSecret(".parameters."+name, value) }

// IsPrivateSetting reports whether the value of a setting of PostgreSQL must stay out of etcd and out of pgrun logs.
func IsPrivateSetting(name, value string) bool {
	return value != "" && name != "password_encryption" && SettingMayHoldSecret(name, value)
}
