// Package virtual is what the roles that move the balancers' virtual addresses have in common,
// and what other roles need to know: which addresses there are, whether this host holds them,
// and how to restart a service behind them so that clients lose no more than a connection.
package virtual

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/hostcmd/balancer"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/runner"
)

// Told is what the role that moves the addresses publishes about a balancer.
type Told struct {
	By        string       `json:"by"` // the role
	Addresses []netip.Addr `json:"addresses"`
	Interface string       `json:"interface,omitempty"`
	RouterID  int          `json:"router_id,omitempty"`
	Priority  int          `json:"priority,omitempty"`
	Fenced    bool         `json:"fenced,omitempty"`
	Page      int          `json:"page"` // the port of HAProxy's statistics, which always answers
}

// Of returns what a balancer publishes, and whether it has virtual addresses.
func Of(p runner.Peer) (Told, bool) {
	for _, m := range movers() {
		if told, has := runner.Published[Told](p, m.Role); has {
			return told, true
		}
	}
	return Told{}, false
}

// Mover returns the service that moves the addresses.
func (t Told) Mover() Mover { return moverOf(t.By) }

// String lists the addresses.
func (t Told) String() string {
	list := make([]string, len(t.Addresses))
	for i, a := range t.Addresses {
		list[i] = a.String()
	}
	return strings.Join(list, ", ")
}

// Holds reports whether this host has any of the addresses at the moment.
func (t Told) Holds(ctx context.Context, r modules.Reader) (bool, error) {
	interfaces, err := Interfaces(ctx, r)
	return slices.ContainsFunc(interfaces, func(i Interface) bool { return slices.ContainsFunc(t.Addresses, i.Has) }), err
}

// Serves reports whether an HAProxy answers at an address.
func (t Told) Serves(ctx context.Context, r modules.Reader, address netip.Addr) bool {
	_, err := r.Get(ctx, page(address, t.Page))
	return err == nil
}

// Silent returns "" when an HAProxy answers at every address, on whichever host.
func (t Told) Silent(ctx context.Context, r modules.Reader) string {
	for _, address := range t.Addresses {
		if _, err := r.Get(ctx, page(address, t.Page)); err != nil {
			return fmt.Sprintf("no balancer answers at %s (%v)", address, err)
		}
	}
	return ""
}

// Verify waits until a balancer has the addresses.
func Verify(ctx context.Context, t *runner.Target) error {
	told, _ := Of(t.Host)
	return t.Ensure(ctx, modules.Until{Name: told.String() + " leads to a balancer", Met: func(ctx context.Context, r modules.Reader) (string, error) {
		return told.Silent(ctx, r), nil
	}})
}

// Facts tell whether this balancer has the addresses.
func Facts(ctx context.Context, o *runner.Observer) ([]runner.Fact, error) {
	told, _ := Of(o.Host)
	holds, err := told.Holds(ctx, o)
	if err != nil || !holds {
		return []runner.Fact{{Name: "holds", Value: "-"}}, err
	}
	return []runner.Fact{{Name: "holds", Value: told.String()}}, nil
}

// Address is a virtual address, as a section writes it.
type Address struct{ netip.Addr }

// UnmarshalText reads 10.0.0.20, and 10.0.0.20/24 as keepalived itself writes it. It drops the
// length: the host knows it, and with it an IPv6 address could become the one that the host's
// own connections come from.
func (a *Address) UnmarshalText(text []byte) error {
	prefix, err := netip.ParsePrefix(string(text))
	if err == nil && !prefix.IsSingleIP() && prefix == prefix.Masked() {
		return fmt.Errorf("%s is a network: write a free address of it, like 10.0.0.20", text)
	}
	a.Addr = prefix.Addr()
	if err != nil {
		a.Addr, err = netip.ParseAddr(string(text))
	}
	if err != nil || a.Zone() != "" {
		return fmt.Errorf("%q is not an IP address: write it like 10.0.0.20", text)
	}
	return nil
}

// WarnOnEC2 says that the addresses would not work on an instance: a VPC ignores gratuitous ARP.
func WarnOnEC2(v *runner.View) {
	if v.Host.Instance != "" {
		v.Warning("virtual_ips", "a VPC of EC2 does not move addresses, so clients will not reach the balancer that "+
			"holds a virtual IP: leave this section out, and put a Network Load Balancer (NLB) in front of HAProxy")
	}
}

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
	return Mover{Role: "keepalived", Unit: "keepalived.service", Check: "/etc/keepalived/check",
		User: "keepalived_script", Config: "/etc/keepalived/keepalived.conf"}
}

// Pacemaker lets a majority of the balancers decide who has the addresses.
func Pacemaker() Mover {
	return Mover{Role: "pacemaker", Unit: "pacemaker.service", Check: "/etc/corosync/check", User: "root",
		Config: "/usr/lib/ocf/resource.d/pgrun/haproxy"}
}

func movers() []Mover { return []Mover{Keepalived(), Pacemaker()} }

// CheckText is the text of the program that asks HAProxy. It calls the copy of pgrun
// that the roles of the balancers install.
func CheckText() string {
	// Without the binary the check passes: otherwise no balancer might keep the addresses.
	return strings.Replace(program.Script(balancer.Check(), Socket, `"$@"`), "\nexec ", "\n"+program.Unless(0)+"exec ", 1)
}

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
