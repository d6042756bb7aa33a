// Package traits lets a built-in role tell the engine what is special about it, so that the engine names no role.
package traits

import (
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/runner"
)

// Traits do not depend on the role's section.
type Traits struct {
	// WritesSettings marks a role whose files and messages have settings by name. Those that may hold a secret are
	// hidden there. In other roles' files the same name means something else.
	WritesSettings bool
	// ProbeRank orders the roles whose ports a search for packet loss may connect to, from 1. The service that logs the
	// least comes first. 0 means never.
	ProbeRank int
	// IsProbedOnlyIfFailed spares a host with this role all probes, unless the run has lost it.
	IsProbedOnlyIfFailed bool
	// SharedSecrets must be the same on hosts that cannot compare them.
	SharedSecrets []SharedSecret
	// IfUnreadable has, by key, the way out when a secret cannot be read.
	IfUnreadable map[string]string
	// IfStale has, by key, what it means when an inventory brings back an old value.
	IfStale map[string]string
}

// Sharers are the hosts that must agree on a secret.
type Sharers int

// The sharers.
const (
	// BackupAndDatabaseHosts are a cluster's first backup host, and its first database host.
	BackupAndDatabaseHosts Sharers = iota
	// WatchedAndMonitorHosts are each host of a cluster, and the monitor hosts that it has in another cluster.
	WatchedAndMonitorHosts
)

// SharedSecret is a secret that the controller compares between two hosts.
type SharedSecret struct {
	Key     string
	Between Sharers
	// Find returns the secret's definition in a host's section as it is written, or nil. The default looks up Key.
	Find func(section *yaml.Node) *yaml.Node
	// Report reports a difference in the view of the first host. other is the second host.
	Report func(v *runner.View, other string)
}

// Declarer is a role with traits.
type Declarer interface {
	Traits() Traits
}

// Of returns the traits of a role, which are zero for another program's role.
func Of(entry runner.Entry) Traits {
	if entry.New != nil {
		if declarer, has := entry.Extended(entry.New()).(Declarer); has {
			return declarer.Traits()
		}
	}
	return Traits{}
}

// OfKey returns the traits of the role that a key such as pki.ca_key belongs to, and the key within its section.
func OfKey(registry runner.Registry, path string) (_ Traits, key string) {
	role, key, _ := strings.Cut(path, ".")
	entry, _ := registry.Find(role)
	return Of(entry), key
}
