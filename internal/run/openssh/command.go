package openssh

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

var (
	token = regexp.MustCompile(`%.?`)
	// shellSafe matches values that have no special meaning in any shell, quoted or not, and are not options. It is
	// stricter than OpenSSH 9.6.
	shellSafe = regexp.MustCompile(`^[A-Za-z0-9_:][A-Za-z0-9_:.@%+-]*$`)
)

// expandCommand expands the % tokens of a ProxyCommand. It rejects values that contain shell syntax, because host names
// can come from untrusted sources, such as EC2 tags in a dynamic inventory.
func expandCommand(command string, t *Target) (string, error) {
	values := map[string]string{"%h": t.Host, "%n": t.Alias, "%p": strconv.Itoa(t.Port), "%r": t.User}
	for _, found := range token.FindAllString(command, -1) {
		value, known := values[found]
		switch {
		case found == "%%":
		case !known:
			return "", fmt.Errorf("ProxyCommand: %q is not a valid token: use %%h, %%n, %%p, %%r, or %%%% for a percent sign",
				found)
		case !shellSafe.MatchString(value):
			return "", fmt.Errorf("ProxyCommand: %s would expand to %q, which a shell could interpret as syntax: use only "+
				"letters, digits and _ : . @ %% + - in it", found, value)
		}
	}
	values["%%"] = "%"
	return token.ReplaceAllStringFunc(command, func(found string) string { return values[found] }), nil
}

// trimQuotes removes the quotes around a whole ProxyCommand, but keeps inner quotes, as in sh -c "...".
func trimQuotes(command string) string {
	if strings.Count(command, `"`) == 2 && command[0] == '"' && strings.HasSuffix(command, `"`) {
		return command[1 : len(command)-1]
	}
	return command
}
