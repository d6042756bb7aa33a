package pgclient

import (
	"path"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

var (
	passwordLine = regexp.MustCompile(`^` + strings.Repeat(`((?:[^:\\]|\\.)*):`, 4) + `(.*)`)
	escaped      = regexp.MustCompile(`\\(.)`)
)

// StoredPassword returns the login's password from the content of a ~/.pgpass file. It does not use pgconn's parser,
// which trims trailing spaces from passwords.
func (l *Login) StoredPassword(text string) string {
	wanted := []string{l.Host, strconv.Itoa(l.Port), l.Database, l.User}
	if path.IsAbs(l.Host) {
		wanted[0] = "localhost"
	}
	for _, line := range strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '\r' }) {
		fields := passwordLine.FindStringSubmatch(line)
		fits := fields != nil
		for at, want := range wanted {
			fits = fits && (fields[at+1] == "*" || escaped.ReplaceAllString(fields[at+1], "$1") == want)
		}
		if fits {
			return escaped.ReplaceAllString(fields[5], "$1")
		}
	}
	return ""
}
