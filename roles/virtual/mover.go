package virtual

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/verbs/balancer"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
)

// Socket is where HAProxy says over HTTP whether its port for writes leads to a
// server: 200 or 503.
const Socket = "/run/haproxy/health.sock"

// Mover is a service that moves the addresses.
type Mover struct {
	Role string // which runs it
	Unit string
	// Check is the program that asks HAProxy.
	Check string
	// User is the only user who may ask HAProxy: others could keep Check from it.
	User string
	// Config is the mover's configuration. It has the path of Check only if pgrun wrote it.
	Config string
}

// Keepalived moves the addresses by VRRP. By default it runs scripts as the user
// keepalived_script, if there is one.
func Keepalived() Mover {
	return Mover{Role: "keepalived", Unit: "keepalived.service", Check: "/etc/keepalived/check", User: "keepalived_script", Config: "/etc/keepalived/keepalived.conf"}
}

// Pacemaker lets a majority of the balancers decide who has the addresses.
func Pacemaker() Mover {
	return Mover{Role: "pacemaker", Unit: "pacemaker.service", Check: "/etc/corosync/check", User: "root", Config: "/usr/lib/ocf/resource.d/pgrun/haproxy"}
}

func movers() []Mover { return []Mover{Keepalived(), Pacemaker()} }

// CheckText is the text of the program that asks HAProxy. It calls the copy of pgrun
// that the roles of the balancers install.
func CheckText() string { return program.Script(balancer.Check(), Socket, `"$@"`) }

// Former returns a mover of pgrun's that still runs here, and still asks HAProxy, although the
// inventory no longer has a virtual address.
func Former(ctx context.Context, r modules.Reader) (*Mover, error) {
	for _, m := range movers() {
		if runs, err := m.runs(ctx, r); err != nil || runs {
			return &m, err
		}
	}
	return nil, nil
}

// runs reports whether the mover is pgrun's and runs.
func (m Mover) runs(ctx context.Context, r modules.Reader) (bool, error) {
	text, err := r.ReadFile(ctx, m.Config, modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !strings.Contains(string(text), m.Check) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	unit, err := r.Unit(ctx, m.Unit)
	return err == nil && unit.Running(), err
}

// moverOf returns that of a role.
func moverOf(role string) Mover {
	all := movers()
	return all[slices.IndexFunc(all, func(m Mover) bool { return m.Role == role })]
}
