package platform

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/runner"
)

// CheckPorts reports a problem for each of the role's ports that is invalid or already used on the host.
func CheckPorts(v *runner.View, role string) {
	taken := map[string]string{}
	for _, c := range v.Host.Claims {
		for _, p := range c.Ports {
			if p.Portless() {
				continue
			}
			protocol := strings.ToUpper(cmp.Or(p.Protocol, "tcp"))
			// TCP and UDP ports do not conflict with each other.
			place := fmt.Sprint(protocol, p.Number)
			other, is := taken[place]
			switch {
			case p.Number < 1 || p.Number > 65535:
				if c.Role == role {
					v.Problem(p.Key, "%d is not a %s port; use a number between 1 and 65535", p.Number, protocol)
				}
			case !is:
				taken[place] = p.What + " (" + c.Role + "." + p.Key + ")"
			// Of two conflicting roles, the later one in the registry reports the problem.
			case c.Role == role:
				v.Problem(p.Key, "%d is the port of %s on this host too", p.Number, other)
			}
		}
		if c.Role == role {
			return
		}
	}
}
