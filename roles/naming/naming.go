// Package naming says what members of etcd and Patroni are called in messages.
// Whoever reaches etcd can choose such names, and operators paste commands from
// messages. So a command contains a name only if a host can have it.
package naming

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/runner"
)

var hostName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// longest is how much is shown of a name that no host can have.
const longest = 60

// Shown is a member's name for a message: as it is where a host can have it,
// else quoted, without control characters, and not longer than a line.
func Shown(name string) string {
	if hostName.MatchString(name) {
		return name
	}
	text := fmt.Sprintf("%+q", name)
	if len(text) > longest {
		return text[:longest] + `..."`
	}
	return text
}

// Handle is what an operator calls a member by on the command line: its name,
// or a digest of one that no host can have. No host's name has the colon.
func Handle(name string) string {
	if hostName.MatchString(name) {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	return "name:" + hex.EncodeToString(sum[:8])
}

// Removal is the command that takes a member out of the cluster. handle is what
// Handle returns, or an address.
func Removal(handle string) string {
	return "`pgrun remove-node.yml -e host=" + handle + "`"
}

// Departing is the variable that names the host to take out of the cluster.
const Departing = "host"

// Departs returns it for the actions that take part in that.
func Departs() []runner.Variable {
	return []runner.Variable{{Name: Departing, What: "the host to take out of the cluster", Required: true, Departs: true}}
}
