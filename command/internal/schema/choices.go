package schema

import (
	"slices"
	"strings"
)

// listChoices returns the values that editors offer, by the key's full name. They are examples and no enum, because
// any value may be a template. A test compares them with the keys' explanations.
func listChoices() map[string]string {
	const state, providers = "present absent", "libc icu builtin"
	return map[string]string{
		"apt_repo.source": "pgdg mirror distribution bundle folder", "apt_repo.from": "pgdg mirror distribution",
		"cluster.hardening": "cis none", "cluster.restarts": "allow postpone",
		"etcd.log_level": "debug info warn error", "firewall.allow[].protocol": "tcp udp",
		"os.transparent_huge_pages": "never madvise leave", "pgbouncer.pool_mode": "transaction session",
		"pgbackrest.s3.key_type": "shared auto", "pgbackrest.s3.style": "host path",

		"pgbouncer.databases[].pool_mode": "transaction session", "pgbouncer.roles[].pool_mode": "transaction session",

		"patroni.locale_provider":    providers,
		"patroni.rto":                "fast norm safe wide",
		"patroni.slots.<name>.state": "absent",
		"patroni.slots.<name>.type":  "physical logical",
		"patroni.synchronous_mode":   "auto on off quorum",
		"patroni.unmanaged":          "report remove ignore",
		"patroni.watchdog":           "automatic required off",

		"postgres.databases[].extensions[].state": state,
		"postgres.databases[].grants[].database":  "connect create temporary",
		"postgres.databases[].grants[].functions": "execute",
		"postgres.databases[].grants[].sequences": "usage select update",
		"postgres.databases[].grants[].state":     state,
		"postgres.databases[].grants[].tables":    "select insert update delete truncate references trigger",
		"postgres.databases[].locale_provider":    providers,
		"postgres.databases[].state":              state,
		"postgres.extensions[].state":             state,
		"postgres.hba[].method":                   "scram-sha-256 cert peer reject ldap gss radius pam",
		"postgres.hba[].type":                     "local host hostssl hostnossl hostgssenc hostnogssenc",
		"postgres.roles[].state":                  state,
		"postgres.volume.filesystem":              "ext4 xfs",
	}
}

// offerChoices adds the usual values to a key, or to its items if it is a list.
func offerChoices(key *node, choices string) {
	if key.Items != nil {
		key = key.Items
	}
	key.Examples = strings.Fields(choices)
}

// hasClosedChoices reports whether a role refuses all but a key's choices, whatever its other keys are.
func hasClosedChoices(name string) bool {
	return slices.Contains([]string{
		"apt_repo.source", "cluster.restarts", "etcd.log_level", "os.transparent_huge_pages", "patroni.rto",
		"patroni.synchronous_mode", "patroni.unmanaged", "patroni.watchdog", "pgbouncer.pool_mode",
	}, name)
}

// requireChoice marks any string but a key's choices. tag is the config tag of its field, which allows more spellings.
func requireChoice(key *node, tag string) {
	key.Pattern = "^(" + strings.Join(key.Examples, "|") + ")$|" + templatePattern
	if tag == "onoff" {
		key.Pattern += "|" + booleanPattern
	}
	key.PatternError = "one of " + strings.Join(key.Examples, ", ") + " is expected"
}
