package logins

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Session is a client's connection. One over a Unix socket has no address.
type Session struct {
	Role     string     `json:"usename"`
	Database string     `json:"datname"`
	Address  netip.Addr `json:"client_addr"`
	HasTLS   bool       `json:"ssl"`
}

// CountLockouts returns how many sessions the present lines of an HBA file admit, and the wanted ones reject.
func CountLockouts(sessions []Session, present, wanted []string) (count int) {
	for _, c := range sessions {
		if c.Address.IsValid() && c.isRejectedBy(wanted) && !c.isRejectedBy(present) {
			count++
		}
	}
	return count
}

// isRejectedBy reports whether the lines of a pg_hba.conf certainly reject the session.
func (c Session) isRejectedBy(lines []string) bool {
	const kind, databases, roles, network, method = 0, 1, 2, 3, 4
	for _, line := range lines {
		f := hbaField.FindAllString(line, -1)
		if len(f) <= method {
			continue
		}
		rejects := f[method] == "reject"
		prefix, _ := netip.ParsePrefix(f[network]) // an invalid prefix contains nothing
		if c.hasType(f[kind], !rejects) && (f[network] == "all" || prefix.Contains(c.Address)) &&
			isListed(f[databases], c.Database, !rejects) && isListed(f[roles], c.Role, !rejects) {
			return rejects
		}
	}
	return true
}

var hbaField = regexp.MustCompile(`(?:"[^"]*"|\S)+`)

func (c Session) hasType(kind string, ifUnsure bool) bool {
	switch kind {
	case "hostssl", "hostnossl":
		return c.HasTLS == (kind == "hostssl")
	case "hostgssenc", "hostnogssenc":
		return ifUnsure
	}
	return kind == "host"
}

// isListed returns ifUnsure for a group, a regular expression, sameuser and samerole.
func isListed(list, name string, ifUnsure bool) bool {
	return slices.ContainsFunc(strings.Split(strings.ReplaceAll(list, `"`, ""), ","), func(word string) bool {
		isIndirect := strings.IndexAny(word, "+/") == 0 || word == "sameuser" || word == "samerole"
		return word == "all" || word == name || isIndirect && ifUnsure
	})
}
