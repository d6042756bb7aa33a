package firewall

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// sshAccess describes how operators reach the host.
type sshAccess struct {
	ports []int
	// from is this run's source address, as the host sees it. It is invalid if the run does not use SSH.
	from netip.Addr
}

// isSSHUntested reports whether firewall.ssh_networks is set but cannot be tested, because this run does not use SSH.
func (r *Role) isSSHUntested(ssh sshAccess) bool {
	return len(r.SSHNetworks) > 0 && !ssh.from.IsValid()
}

// buildRuleset returns the desired firewall rules, and a description of how the host is reached by SSH. It fails if the
// rules would lock the operator out.
func (r *Role) buildRuleset(ctx context.Context, o *runner.Observer) (rules, sshAccess, error) {
	ssh, err := findAccess(ctx, o)
	if err != nil {
		return nil, ssh, err
	}
	inside := func(n netip.Prefix) bool { return n.Contains(ssh.from) }
	if ssh.from.IsValid() && len(r.SSHNetworks) > 0 && !slices.ContainsFunc(r.SSHNetworks, inside) {
		return nil, ssh, runner.Refusing("firewall.ssh_networks would close the port of your own connection").
			Because("%s sees your connection coming from %s, which is in none of those networks", o.Host.Name, ssh.from).
			Next("add that address, or its network")
	}
	return r.rulesOf(o.View, ssh), ssh, nil
}

// findAccess finds sshd's ports: the configured ones, and the one that the current connection uses.
func findAccess(ctx context.Context, r modules.Reader) (sshAccess, error) {
	found, err := currentConnection(ctx, r)
	if err != nil {
		return found, err
	}
	configured, err := configuredPorts(ctx, r)
	switch {
	case errors.Is(err, fs.ErrNotExist): // no sshd, so no port is needed
	case err != nil && len(found.ports) == 0:
		return found, modules.Hint(fmt.Errorf("cannot determine sshd's ports: %w", err), "on that host, run `sshd -t`")
	}
	found.ports = append(found.ports, configured...)
	slices.Sort(found.ports)
	found.ports = slices.Compact(found.ports)
	return found, nil
}

// currentConnection finds the SSH connection that started this process. sshd sets SSH_CONNECTION for the shell, but
// sudo removes the variable, so the function searches the environment of each ancestor process.
func currentConnection(ctx context.Context, r modules.Reader) (sshAccess, error) {
	for pid := "self"; pid != "" && pid != "0"; {
		environment, err := r.ReadFile(ctx, "/proc/"+pid+"/environ", 0)
		if err != nil && !errors.Is(err, fs.ErrPermission) { // in a container, root may not be able to read every process
			return sshAccess{}, fmt.Errorf("cannot find the source of the current connection: %w", err)
		}
		for variable := range strings.SplitSeq(string(environment), "\x00") {
			if value, is := strings.CutPrefix(variable, "SSH_CONNECTION="); is {
				return parseConnection(value)
			}
		}
		status, err := r.ReadFile(ctx, "/proc/"+pid+"/status", 0)
		if err != nil {
			return sshAccess{}, fmt.Errorf("cannot find the source of the current connection: %w", err)
		}
		_, rest, _ := strings.Cut(string(status), "\nPPid:")
		parent, _, _ := strings.Cut(rest, "\n")
		pid = strings.TrimSpace(parent)
	}
	return sshAccess{}, nil
}

// parseConnection parses SSH_CONNECTION, which holds the address and port of both client and server.
func parseConnection(value string) (sshAccess, error) {
	fields := strings.Fields(value)
	if len(fields) != 4 {
		return sshAccess{}, fmt.Errorf("SSH_CONNECTION is %q, not two addresses with their ports", value)
	}
	from, err := netip.ParseAddr(fields[0])
	if err != nil {
		return sshAccess{}, fmt.Errorf("SSH_CONNECTION: %w", err)
	}
	port, err := strconv.Atoi(fields[3])
	return sshAccess{ports: []int{port}, from: from.Unmap().WithZone("")}, err
}

// configuredPorts returns the ports that sshd is configured to listen on.
func configuredPorts(ctx context.Context, r modules.Reader) ([]int, error) {
	var failed error
	// `sshd -T` needs runtime state, which a socket-activated sshd lacks before its first connection. `sshd -G` works
	// without that state, but exists only in newer versions.
	for _, option := range []string{"-T", "-G"} {
		result, err := r.Query(ctx, modules.Command{Argv: []string{"sshd", option, "-C", "user=root,host=localhost,addr=127.0.0.1"}})
		if err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		var ports []int
		for line := range strings.Lines(string(result.Stdout)) {
			address, is := strings.CutPrefix(strings.TrimSpace(line), "listenaddress ")
			if port, err := strconv.Atoi(address[strings.LastIndex(address, ":")+1:]); is && err == nil {
				ports = append(ports, port)
			}
		}
		return ports, nil
	}
	return nil, failed
}

// peerWait is how long to wait for an unreachable host. It is longer than that host needs to notice that its own new
// rules have cut it off.
const peerWait = 10 * time.Second

// neighbour is another machine whose reachability can be probed.
type neighbour struct {
	name     string
	responds func(context.Context) bool
}

// outboundCheck returns a function that verifies, from the host itself, that the new rules have not cut the host off.
// Every peer or gateway that responds now must still respond afterwards. If none responds now, the check proves
// nothing.
func (m loadStep) outboundCheck(ctx context.Context, h modules.Host) func(context.Context) error {
	before, _ := probeAll(ctx, gatewayNeighbours(ctx, h))
	before = append(before, awaitResponders(ctx, h, peerNeighbours(m.target.View, h))...)
	return func(ctx context.Context) error {
		_, unreachable := probeAll(ctx, before)
		if _, unreachable = probeAll(ctx, unreachable); len(unreachable) == 0 { // retry once, since a packet may be lost
			return nil
		}
		return modules.Hint(fmt.Errorf("these were reachable from this host before, and no longer are: %s",
			joinNames(unreachable)),
			"if the hosts reach each other through a tunnel such as VXLAN, add its port to firewall.allow; "+
				"if a notrack rule keeps the kernel from tracking connections, remove it; if those hosts were restarting, "+
				"run again")
	}
}

// awaitResponders retries the unreachable neighbours for up to peerWait, and returns those that respond. All hosts test
// their new rules at about the same time, so a neighbour may be briefly cut off by its own rules.
//
// Bounded: the other hosts load one set of rules.
func awaitResponders(ctx context.Context, h modules.Host, unreachable []neighbour) (responding []neighbour) {
	_ = modules.Wait(ctx, h, modules.Until{Name: "other hosts respond", Deadline: peerWait,
		Met: func(ctx context.Context, _ modules.Reader) (string, error) {
			var now []neighbour
			now, unreachable = probeAll(ctx, unreachable)
			responding = append(responding, now...)
			if len(unreachable) == 0 {
				return "", nil
			}
			return "no response yet from " + joinNames(unreachable), nil
		}}) // neighbours that stay unreachable are left out of the check
	return responding
}

func joinNames(list []neighbour) string {
	return lists.Join(list, ", ", func(n neighbour) string { return n.name })
}

// probeAll probes all neighbours concurrently. Each probe opens a new connection, since a firewall lets established
// ones continue.
func probeAll(ctx context.Context, all []neighbour) (responding, unreachable []neighbour) {
	answers := make([]bool, len(all))
	var group sync.WaitGroup
	for i, n := range all {
		group.Go(func() { answers[i] = n.responds(ctx) })
	}
	group.Wait()
	for i, n := range all {
		if answers[i] {
			responding = append(responding, n)
		} else {
			unreachable = append(unreachable, n)
		}
	}
	return responding, unreachable
}

// peerNeighbours returns a TCP probe for each other inventory host that this host must reach.
func peerNeighbours(v *runner.View, h modules.Reader) (list []neighbour) {
	in := func(group string) bool { return group == "all" || v.Host.In(group) }
	for _, p := range v.Peers() {
		ports := p.Ports()
		i := slices.IndexFunc(ports, func(o runner.Port) bool {
			return o.Protocol == "" && slices.ContainsFunc(o.Groups, in)
		})
		if i < 0 || p.Name == v.Host.Name {
			continue
		}
		at := netip.AddrPortFrom(p.Address, uint16(ports[i].Number))
		list = append(list, neighbour{p.Name, func(ctx context.Context) bool {
			_, err := h.Get(ctx, modules.Request{URL: "tcp://" + at.String(), Deadline: 3 * time.Second})
			// A refused connection counts as a response: the service may not be running yet.
			return err == nil || errors.Is(err, syscall.ECONNREFUSED)
		}})
	}
	return list
}

// gatewayNeighbours returns a ping probe for each default gateway. The probes fail if ping is not installed.
func gatewayNeighbours(ctx context.Context, h modules.Host) (list []neighbour) {
	for _, family := range []string{"-4", "-6"} {
		var routes []struct {
			hop
			NextHops []hop // for a multipath route
		}
		result, err := h.Exec(ctx, modules.Command{Argv: []string{"ip", family, "-json", "route", "show", "default"}})
		if err != nil || json.Unmarshal(result.Stdout, &routes) != nil {
			continue
		}
		for _, r := range routes {
			for _, g := range append(r.NextHops, r.hop) {
				if g.Gateway != "" {
					list = append(list, neighbour{"the gateway " + g.Gateway, g.pingProbe(h)})
				}
			}
		}
	}
	return list
}

// hop is a gateway and its interface.
type hop struct{ Gateway, Dev string }

func (g hop) pingProbe(h modules.Host) func(context.Context) bool {
	return func(ctx context.Context) bool {
		_, err := h.Exec(ctx, modules.Command{Argv: []string{"ping", "-c", "1", "-w", "3", "-I", g.Dev, g.Gateway}})
		return err == nil
	}
}
