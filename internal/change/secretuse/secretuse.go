// Package secretuse lists the secrets that the built-in playbooks use. A run can do without the others.
//
// The package's test derives the lists from the source of the roles, and fails if one is too short or too long.
package secretuse

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Keys are key paths of the inventory, without the indexes of lists. Each includes the keys below it.
type Keys []string

var listIndex = regexp.MustCompile(`\[\d+\]`)

// Contains reports whether the keys include a path such as postgres.roles[0].password.
func (k Keys) Contains(path string) bool {
	path = listIndex.ReplaceAllString(path, "") + "."
	return slices.ContainsFunc(k, func(key string) bool { return strings.HasPrefix(path, key+".") })
}

const (
	restAPI    = "patroni.restapi_password"
	superuser  = "patroni.superuser_password" // the password of the write probe is derived from it
	statistics = "haproxy.statistics_password"
	pooler     = "pgbouncer.password"
)

// Of returns the secrets that pgrun's own roles use in a built-in playbook. If isListed is false, the playbook needs
// all secrets of the sections that its hosts get.
func Of(playbook string) (keys Keys, isListed bool) {
	keys, isListed = map[string]Keys{
		"backup.yml":          {},
		"backup-expire.yml":   {},
		"backup-verify.yml":   {},
		"destroy.yml":         {},
		"drill.yml":           {restAPI, superuser, statistics},
		"failover.yml":        {},
		"pause.yml":           {restAPI},
		"reboot.yml":          {restAPI, superuser, statistics},
		"rebuild-etcd.yml":    {},
		"reconnect.yml":       {},
		"recover-quorum.yml":  {restAPI, statistics},
		"region-failover.yml": {"patroni", "postgres.roles", pooler, statistics},
		"reinit.yml":          {restAPI, "patroni.rewind_password"},
		"remove-node.yml":     {restAPI, superuser},
		"restart.yml":         {restAPI, superuser, statistics},
		"restore.yml":         {restAPI},
		"restore-copy.yml":    {"pgbackrest"},
		"restore-undo.yml":    {},
		"resume.yml":          {restAPI},
		"rolling-upgrade.yml": {restAPI, superuser, statistics, "pgmonitor"},
		"rotate-ca.yml":       {"pki.next_key", restAPI, pooler, statistics},
		"start.yml":           {restAPI, superuser},
		"stop.yml":            {restAPI},
		"switchover.yml":      {restAPI, superuser},
		"system-upgrade.yml":  {restAPI, superuser, statistics},
	}[playbook]
	return keys, isListed
}
