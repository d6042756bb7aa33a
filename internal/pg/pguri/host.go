// Package pguri parses what the URIs of standby_of and of an import have in common.
package pguri

import (
	"errors"
	"net/netip"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

var hostName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9._-]{0,251}[A-Za-z0-9])?$`)

// ParseHost parses one HOST[:PORT] of a connection URI. The port is 0 if there is none.
func ParseHost(host string) (name string, port int, err error) {
	if i := strings.LastIndex(host, ":"); i > strings.LastIndex(host, "]") {
		number, err := strconv.ParseUint(host[i+1:], 10, 16)
		if err != nil {
			return "", 0, errors.New("the port is not a number up to 65535")
		}
		host, port = host[:i], int(number)
	}
	if address, _ := netip.ParseAddr(strings.Trim(host, "[]")); address.Is6() && host[0] == '[' {
		return address.WithZone("").String(), port, nil
	}
	if !hostName.MatchString(host) {
		return "", 0, errors.New("the URI has an invalid host name or address; an IPv6 address needs brackets")
	}
	return host, port, nil
}
