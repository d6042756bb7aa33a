// Package virtual holds the code shared by the roles that manage the balancers' virtual IPs. It also lets other roles
// list the addresses, check whether this host holds them, and restart a service behind them so that clients lose no
// more than a connection.
package virtual

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/hostcmd/balancer"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/runner"
)

// Told is the data that the keepalived or pacemaker role publishes about a balancer.
type Told struct {
	By        string       `json:"by"` // the role
	Addresses []netip.Addr `json:"addresses"`
	Interface string       `json:"interface,omitempty"`
	RouterID  int          `json:"router_id,omitempty"`
	Priority  int          `json:"priority,omitempty"`
	Fenced    bool         `json:"fenced,omitempty"`
	Page      int          `json:"page"` // the port of HAProxy's statistics page, which always responds
}

// Of returns what a balancer publishes, and whether it has virtual addresses.
func Of(p runner.Peer) (Told, bool) {
	for _, m := range allMovers() {
		if published, has := runner.Published[Told](p, m.Role); has {
			return published, true
		}
	}
	return Told{}, false
}

// Mover returns the service that moves the addresses.
func (t Told) Mover() Mover { return moverOf(t.By) }

// String lists the addresses.
func (t Told) String() string {
	return lists.Join(t.Addresses, ", ", netip.Addr.String)
}

// Holds reports whether this host has any of the addresses at the moment.
func (t Told) Holds(ctx context.Context, r modules.Reader) (bool, error) {
	interfaces, err := Interfaces(ctx, r)
	return slices.ContainsFunc(interfaces, func(i Interface) bool { return slices.ContainsFunc(t.Addresses, i.Has) }), err
}

// Serves reports whether an HAProxy responds at an address.
func (t Told) Serves(ctx context.Context, r modules.Reader, address netip.Addr) bool {
	_, err := r.Get(ctx, statsRequest(address, t.Page))
	return err == nil
}

// Silent describes the first virtual IP at which no HAProxy responds, or returns "" if there is none.
func (t Told) Silent(ctx context.Context, r modules.Reader) string {
	for _, address := range t.Addresses {
		if _, err := r.Get(ctx, statsRequest(address, t.Page)); err != nil {
			return fmt.Sprintf("no balancer responds at %s (%v)", address, err)
		}
	}
	return ""
}

// Verify waits until a balancer has the addresses.
func Verify(ctx context.Context, t *runner.Target) error {
	// Bounded: one election among the balancers.
	published, _ := Of(t.Host)
	return t.Ensure(ctx, modules.Until{Name: published.String() + " reaches a balancer", Met: func(ctx context.Context,
		r modules.Reader) (string, error) {
		return published.Silent(ctx, r), nil
	}})
}

// Facts reports whether this balancer holds the virtual IPs.
func Facts(ctx context.Context, o *runner.Observer) ([]runner.Fact, error) {
	published, _ := Of(o.Host)
	holds, err := published.Holds(ctx, o)
	if err != nil || !holds {
		return []runner.Fact{{Name: "holds", Value: "-", Values: values.Figure("holds", 0)}}, err
	}
	return []runner.Fact{{Name: "holds", Value: published.String(), Values: values.Figure("holds", 1)}}, nil
}

// Observe tells the diagnosis whether clients arrive at this balancer.
func Observe(ctx context.Context, o *runner.Observer) (status runner.Status) {
	published, _ := Of(o.Host)
	holds, _ := published.Holds(ctx, o) // Facts reports the error
	record.Add(&status, observed.VirtualIP{Held: holds})
	return status
}

// Fault classifies a virtual IP that leads to no balancer. Each gives it up while it has no server for writes.
func Fault(v *runner.View) runner.Finding {
	return runner.Finding{
		Code: fault.VirtualIPUnhealthy, Layer: runner.LayerClients, Settles: 15 * time.Second,
		Hosts: runner.Names(slices.Concat(v.Group("balancers"), v.Group("postgres"))),
	}
}

// WarnOnEC2 warns that virtual IPs do not work on an EC2 instance: a VPC ignores gratuitous ARP.
func WarnOnEC2(v *runner.View) {
	if v.Host.Instance != "" {
		v.Warning("virtual_ips", "an EC2 VPC does not move addresses, so clients will not reach the balancer that holds a "+
			"virtual IP: leave this section out, and put a Network Load Balancer (NLB) in front of HAProxy")
	}
}

// Socket is where HAProxy reports over HTTP whether its read-write port has a healthy backend: 200 or 503.
const Socket = "/run/haproxy/health.sock"

// Mover is a service that moves the virtual IPs between balancers: keepalived or Pacemaker.
type Mover struct {
	Role string // the role that runs it
	Unit string
	// Check is the path of the script that checks HAProxy's health.
	Check string
	// User is the only user allowed to query HAProxy's health socket: other users could block Check.
	User string
	// Config is the service's configuration file. It contains the path of Check only if pgrun wrote it.
	Config string
}

// Keepalived describes the keepalived service, which moves the virtual IPs by VRRP.
func Keepalived() Mover {
	// By default, keepalived runs scripts as the user keepalived_script, if that user exists.
	return Mover{Role: "keepalived", Unit: "keepalived.service", Check: "/etc/keepalived/check",
		User: "keepalived_script", Config: "/etc/keepalived/keepalived.conf"}
}

// Pacemaker describes Pacemaker, which lets a majority of the balancers decide which one holds the addresses.
func Pacemaker() Mover {
	return Mover{Role: "pacemaker", Unit: "pacemaker.service", Check: "/etc/corosync/check", User: "root",
		Config: "/usr/lib/ocf/resource.d/pgrun/haproxy"}
}

func allMovers() []Mover { return []Mover{Keepalived(), Pacemaker()} }

// CheckText returns the script that checks HAProxy's health. It calls the pgrun binary that the balancers' roles
// install.
func CheckText() string {
	// If the binary is missing, the check passes; otherwise all balancers might release the addresses.
	return strings.Replace(program.Script(balancer.Check(), Socket, `"$@"`), "\nexec ", "\n"+program.Unless(0)+"exec ", 1)
}

// Former returns the keepalived or Pacemaker service that pgrun configured earlier, if it still runs here. Such a
// service keeps checking HAProxy even though the inventory no longer has a virtual IP.
func Former(ctx context.Context, r modules.Reader) (*Mover, error) {
	for _, m := range allMovers() {
		if runs, err := m.isRunning(ctx, r); err != nil || runs {
			return &m, err
		}
	}
	return nil, nil
}

// isRunning reports whether the service was configured by pgrun and is running.
func (m Mover) isRunning(ctx context.Context, r modules.Reader) (bool, error) {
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

func moverOf(role string) Mover {
	all := allMovers()
	return all[slices.IndexFunc(all, func(m Mover) bool { return m.Role == role })]
}
