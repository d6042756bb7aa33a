// Package naming formats the names of etcd and Patroni members for messages. Anyone who can reach etcd can choose such
// names, and operators paste commands from messages, so a command contains a name only if it is a valid host name.
package naming

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/runner"
)

var hostName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// maxShown is how many characters of an invalid name are shown.
const maxShown = 60

// Shown formats a member's name for a message. A valid host name is unchanged; any other is quoted, escaped and
// truncated.
func Shown(name string) string {
	if hostName.MatchString(name) {
		return name
	}
	text := fmt.Sprintf("%+q", name)
	if len(text) > maxShown {
		return text[:maxShown] + `..."`
	}
	return text
}

// Handle returns the string that identifies a member on the command line: its name, or a digest if the name is not a
// valid host name. The digest contains a colon, so it cannot collide with a host name.
func Handle(name string) string {
	if hostName.MatchString(name) {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	return "name:" + hex.EncodeToString(sum[:8])
}

// Removal returns the command that removes a member from the cluster. The member is identified by its address or by the
// result of [Handle].
func Removal(handle string) advice.Text {
	return advice.Format("`pgrun remove-node.yml -e host=%s`", handle)
}

// Departing is the variable that names the host to take out of the cluster.
const Departing = "host"

// Departs declares the variable that names the host to remove (-e host=NAME), and the consent to that.
func Departs() []runner.Variable {
	consent := runner.OptionalConsent()
	consent.What = "the name of the host's cluster"
	return []runner.Variable{
		{Name: Departing, Form: "HOST", What: "the host to take out of the cluster", Required: true, Departs: true},
		consent,
	}
}
