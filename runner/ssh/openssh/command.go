package openssh

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

var (
	token = regexp.MustCompile(`%.?`)
	// inert means nothing to any shell, quoted or not, and is no option. OpenSSH 9.6 refuses less.
	inert = regexp.MustCompile(`^[A-Za-z0-9_:][A-Za-z0-9_:.@%+-]*$`)
)

// expandCommand replaces the tokens of a ProxyCommand. A host's name may come from whoever can tag
// an instance, so no value may be syntax for the shell.
func expandCommand(command string, t *Target) (string, error) {
	values := map[string]string{"%h": t.Host, "%n": t.Alias, "%p": strconv.Itoa(t.Port), "%r": t.User}
	for _, found := range token.FindAllString(command, -1) {
		value, known := values[found]
		switch {
		case found == "%%":
		case !known:
			return "", fmt.Errorf("ProxyCommand: %q is no token: write %%h, %%n, %%p, %%r, or %%%% for a percent sign", found)
		case !inert.MatchString(value):
			return "", fmt.Errorf("ProxyCommand: %s would be %q, which a shell could take for syntax: "+
				"use only letters, digits and _ : . @ %% + - in it", found, value)
		}
	}
	values["%%"] = "%"
	return token.ReplaceAllStringFunc(command, func(found string) string { return values[found] }), nil
}

// unquote takes off the quotes around a whole ProxyCommand, and leaves those of sh -c "...".
func unquote(command string) string {
	if strings.Count(command, `"`) == 2 && command[0] == '"' && strings.HasSuffix(command, `"`) {
		return command[1 : len(command)-1]
	}
	return command
}
