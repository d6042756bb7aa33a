package drill

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/service/drillkit"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/runner"
)

// checkHostLoss refuses to silence this host if the cluster could not serve without it.
func checkHostLoss(v *runner.View) error {
	const minEtcdMembers = 3 // for a quorum without one of them
	const instead = "to kill only Patroni and PostgreSQL, run `pgrun drill --kill leader`"
	switch members := v.Size("etcd"); {
	case v.Host.In("etcd") && members < minEtcdMembers:
		return runner.Refusing("etcd would lose its quorum without %s", v.Host.Name).
			Because("etcd has fewer than %d members, so no replica could take over", minEtcdMembers).Next(instead)
	case v.Host.In("balancers") && v.Size("balancers") == 1:
		return runner.Refusing("%s is the leader and the only balancer", v.Host.Name).
			Because("clients could not reach the new leader while that host is silent").Next(instead)
	}
	return nil
}

// killHost simulates a power failure. The host is silenced first, so that no peer learns of the kill from a closed
// connection. Patroni must not stay alive: without etcd it sends no keepalives, and the watchdog might reset the host.
func (d Drill) killHost(ctx context.Context, t *runner.Target) error {
	away := d.memberDowntime(drillkit.Host)
	before, after, err := planKeepalived(ctx, t.Observer, away)
	if err != nil {
		return err
	}
	if err := t.Ensure(ctx, append(before, silence(t.View, away))...); err != nil {
		return err
	}
	if err := d.killMember(ctx, t); err != nil {
		return err
	}
	return t.Ensure(ctx, after...)
}

// planKeepalived returns the steps before and after the start of the silence that keep the virtual IPs off this host.
// A keepalived that hears no other claims them by ARP, which passes the rules. The holder stops second, since it would
// otherwise hand them over. Pacemaker needs no step: it gives them up when it loses its quorum.
func planKeepalived(ctx context.Context, o *runner.Observer, away time.Duration) (
	before, after []modules.Module, err error,
) {
	addresses, has := virtual.Of(o.Host)
	if !has || addresses.Mover() != virtual.Keepalived() {
		return nil, nil, nil
	}
	const margin = 3 * time.Second // it must not start before the silence has ended
	stop := []modules.Module{drillkit.Suspend("keepalived", virtual.Keepalived().Unit, away+margin)}
	holds, err := addresses.Holds(ctx, o)
	if holds {
		return nil, stop, err
	}
	return stop, nil, err
}

const silenceTable = "pgrun_drill"

// silence drops the traffic of this host's services. The kernel ends the silence, and a timer then deletes the table.
// Neither survives a reboot.
func silence(v *runner.View, away time.Duration) modules.Module {
	summary := fmt.Sprintf("to simulate a power failure; the rules expire after %s", away)
	return modules.Always("silence this host", modules.Change{
		Label:   modules.Verb("drop").Of("the traffic of this host's services").Because(summary),
		Summary: summary, Deadline: time.Minute,
		Apply: func(ctx context.Context, h modules.Host) error {
			err := drillkit.UndoLater(ctx, h, "silence", away+time.Second, "nft", "delete", "table", "inet", silenceTable)
			if err != nil {
				return err
			}
			_, err = h.Exec(ctx, modules.Command{Argv: []string{"nft", "--file", "-"}, Stdin: []byte(renderSilence(v, away))})
			if err != nil {
				return modules.Hint(fmt.Errorf("nothing was killed: cannot silence this host: %w", err),
					"this drill needs nftables, and in a container the capability NET_ADMIN")
			}
			return nil
		},
	})
}

// silenceRules has the table, the timeout in seconds, and the rules of the chains for incoming and outgoing packets.
// Its chains come before those of any firewall, which might reject a packet and so respond.
const silenceRules = `table inet %[1]s
delete table inet %[1]s
table inet %[1]s {
	set silent { type nf_proto; flags timeout; elements = { ipv4 timeout %[2]ds, ipv6 timeout %[2]ds }; }
	chain incoming {
%[3]s	}
	chain outgoing {
%[4]s	}
	chain input {
		type filter hook input priority -300;
		iif != "lo" meta nfproto @silent jump incoming
	}
	chain output {
		type filter hook output priority -300;
		oif != "lo" meta nfproto @silent jump outgoing
	}
}
`

// renderSilence returns rules that drop all packets of this host's ports, all of its connections to the ports of the
// cluster's other hosts, and their new connections and pings. Other traffic continues, since SSH sessions, a tunnel
// that carries them, or the host's disks may depend on it.
func renderSilence(v *runner.View, away time.Duration) string {
	var in, out strings.Builder
	own, protocols := listPorts(v.Host)
	fmt.Fprintf(&in, "\t\tmeta l4proto { tcp, udp } th dport { %s } drop\n", own)
	fmt.Fprintf(&out, "\t\tmeta l4proto { tcp, udp } th sport { %s } drop\n", own)
	if protocols != "" {
		fmt.Fprintf(&in, "\t\tmeta l4proto { %s } drop\n", protocols)
		fmt.Fprintf(&out, "\t\tmeta l4proto { %s } drop\n", protocols)
	}
	for _, p := range v.Peers() {
		if p.Name == v.Host.Name {
			continue
		}
		family, icmp := "ip", "icmp"
		if p.Address.Is6() {
			family, icmp = "ip6", "icmpv6"
		}
		from, to := fmt.Sprint(family, " saddr ", p.Address), fmt.Sprint(family, " daddr ", p.Address)
		fmt.Fprintf(&in, "\t\t%s tcp flags & (syn | ack) == syn drop\n\t\t%[1]s %s type echo-request drop\n", from, icmp)
		if ports, _ := listPorts(p); ports != "" {
			fmt.Fprintf(&in, "\t\t%s meta l4proto { tcp, udp } th sport { %s } drop\n", from, ports)
			fmt.Fprintf(&out, "\t\t%s meta l4proto { tcp, udp } th dport { %s } drop\n", to, ports)
		}
	}
	return fmt.Sprintf(silenceRules, silenceTable, int(away.Seconds()), in.String(), out.String())
}

// listPorts returns the ports that a host's roles claim, and their protocols without ports, as elements of nft's sets.
func listPorts(p runner.Peer) (ports, protocols string) {
	var numbers, portless []string
	for _, port := range p.Ports() {
		if port.Portless() {
			portless = append(portless, strconv.Itoa(port.Number))
		} else {
			numbers = append(numbers, strconv.Itoa(port.Number))
		}
	}
	slices.Sort(numbers)
	return strings.Join(slices.Compact(numbers), ", "), strings.Join(portless, ", ")
}
