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

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// access is how operators come to the host.
type access struct {
	ports []int
	// from is where this run comes from, as the host sees it. It is not valid where the
	// run came without SSH.
	from netip.Addr
}

// untried reports whether SSH is limited to networks of which nobody has come.
func (r *Role) untried(ssh access) bool { return len(r.SSHNetworks) > 0 && !ssh.from.IsValid() }

// ruleset returns the wanted rules, and how operators come. It refuses rules that would
// lock the operator out.
func (r *Role) ruleset(ctx context.Context, o *runner.Observer) (rules, access, error) {
	ssh, err := findAccess(ctx, o)
	if err != nil {
		return nil, ssh, err
	}
	inside := func(n netip.Prefix) bool { return n.Contains(ssh.from) }
	if ssh.from.IsValid() && len(r.SSHNetworks) > 0 && !slices.ContainsFunc(r.SSHNetworks, inside) {
		return nil, ssh, runner.Refusing("firewall.ssh_networks would close the port of your own connection").
			Because("%s sees you come from %s, which is in none of them", o.Host.Name, ssh.from).
			Next("add that address, or its network")
	}
	return r.rulesOf(o.View, ssh), ssh, nil
}

// findAccess finds the ports of sshd: those that it is to listen on, and the one that the
// present connection uses.
func findAccess(ctx context.Context, r modules.Reader) (access, error) {
	found, err := present(ctx, r)
	if err != nil {
		return found, err
	}
	configured, err := configuredPorts(ctx, r)
	switch {
	case errors.Is(err, fs.ErrNotExist): // no sshd: nobody needs its port
	case err != nil && len(found.ports) == 0:
		return found, modules.Hint(fmt.Errorf("which ports sshd listens on is not known: %w", err), "try `sshd -t` on the host")
	}
	found.ports = append(found.ports, configured...)
	slices.Sort(found.ports)
	found.ports = slices.Compact(found.ports)
	return found, nil
}

// present finds the SSH connection that this process was started over. sshd tells it to
// the shell, and sudo keeps it from those that it starts, so it is asked for in the
// environment of each parent.
func present(ctx context.Context, r modules.Reader) (access, error) {
	for pid := "self"; pid != "" && pid != "0"; {
		environment, err := r.ReadFile(ctx, "/proc/"+pid+"/environ", 0)
		if err != nil && !errors.Is(err, fs.ErrPermission) { // root may not see all in a container
			return access{}, fmt.Errorf("where the present connection comes from: %w", err)
		}
		for variable := range strings.SplitSeq(string(environment), "\x00") {
			if value, is := strings.CutPrefix(variable, "SSH_CONNECTION="); is {
				return parseConnection(value)
			}
		}
		status, err := r.ReadFile(ctx, "/proc/"+pid+"/status", 0)
		if err != nil {
			return access{}, fmt.Errorf("where the present connection comes from: %w", err)
		}
		_, rest, _ := strings.Cut(string(status), "\nPPid:")
		parent, _, _ := strings.Cut(rest, "\n")
		pid = strings.TrimSpace(parent)
	}
	return access{}, nil
}

// parseConnection reads the client's address and port, and those of the server.
func parseConnection(value string) (access, error) {
	fields := strings.Fields(value)
	if len(fields) != 4 {
		return access{}, fmt.Errorf("SSH_CONNECTION is %q, not two addresses with their ports", value)
	}
	from, err := netip.ParseAddr(fields[0])
	if err != nil {
		return access{}, fmt.Errorf("SSH_CONNECTION: %w", err)
	}
	port, err := strconv.Atoi(fields[3])
	return access{ports: []int{port}, from: from.Unmap().WithZone("")}, err
}

// configuredPorts asks sshd for its configuration. -T needs what only a running sshd has,
// which is not there before the first connection to a socket of systemd; -G does not, and
// is newer.
func configuredPorts(ctx context.Context, r modules.Reader) ([]int, error) {
	var failed error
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

// soon is longer than hosts take to notice that they are cut off.
const soon = 10 * time.Second

// neighbour is somebody outside who may answer this host.
type neighbour struct {
	name    string
	answers func(context.Context) bool
}

// fromInside returns what shows, without anybody outside, that the host is not cut off: whoever
// answers it now still does so under the new rules. Where nobody answers now, nothing is shown.
func (m loading) fromInside(ctx context.Context, h modules.Host) func(context.Context) error {
	before, _ := asked(ctx, gateways(ctx, h))
	before = append(before, awaited(ctx, h, peers(m.target.View, h))...)
	return func(ctx context.Context) error {
		_, silent := asked(ctx, before)
		if _, silent = asked(ctx, silent); len(silent) == 0 { // a lost packet shows nothing
			return nil
		}
		return modules.Hint(fmt.Errorf("these answered this host before, and no longer do: %s", names(silent)),
			"if the hosts reach each other through a tunnel such as VXLAN, add its port to firewall.allow; "+
				"if a notrack rule keeps the kernel from tracking connections, remove it; if those hosts were restarting, "+
				"run again")
	}
}

// awaited returns who answers, if not at once then soon. All hosts of a run come here at about
// the same time, so one that is silent may be trying out rules that cut it off.
func awaited(ctx context.Context, h modules.Host, silent []neighbour) (answering []neighbour) {
	_ = modules.Wait(ctx, h, modules.Until{Name: "other hosts answer", Deadline: soon,
		Met: func(ctx context.Context, _ modules.Reader) (string, error) {
			var now []neighbour
			now, silent = asked(ctx, silent)
			answering = append(answering, now...)
			if len(silent) == 0 {
				return "", nil
			}
			return "no answer yet from " + names(silent), nil
		}}) // whoever stays silent shows nothing
	return answering
}

func names(list []neighbour) string {
	var all []string
	for _, n := range list {
		all = append(all, n.name)
	}
	return strings.Join(all, ", ")
}

// asked asks all at the same time, each by a new connection: a firewall lets go on what has begun.
func asked(ctx context.Context, all []neighbour) (answering, silent []neighbour) {
	answers := make([]bool, len(all))
	var group sync.WaitGroup
	for i, n := range all {
		group.Go(func() { answers[i] = n.answers(ctx) })
	}
	group.Wait()
	for i, n := range all {
		if answers[i] {
			answering = append(answering, n)
		} else {
			silent = append(silent, n)
		}
	}
	return answering, silent
}

// peers are the other hosts of the inventory that this one has to reach, with a port for that. One
// that refuses the connection answers too: its service may not run yet.
func peers(v *runner.View, h modules.Reader) (list []neighbour) {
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
			return err == nil || errors.Is(err, syscall.ECONNREFUSED)
		}})
	}
	return list
}

// gateways are those of the default routes. Without ping, none is known to answer.
func gateways(ctx context.Context, h modules.Host) (list []neighbour) {
	for _, family := range []string{"-4", "-6"} {
		var routes []struct {
			hop
			NextHops []hop // where there are several
		}
		result, err := h.Exec(ctx, modules.Command{Argv: []string{"ip", family, "-json", "route", "show", "default"}})
		if err != nil || json.Unmarshal(result.Stdout, &routes) != nil {
			continue
		}
		for _, r := range routes {
			for _, g := range append(r.NextHops, r.hop) {
				if g.Gateway != "" {
					list = append(list, neighbour{"the gateway " + g.Gateway, g.answers(h)})
				}
			}
		}
	}
	return list
}

// hop is a gateway, and the interface that leads to it.
type hop struct{ Gateway, Dev string }

func (g hop) answers(h modules.Host) func(context.Context) bool {
	return func(ctx context.Context) bool {
		_, err := h.Exec(ctx, modules.Command{Argv: []string{"ping", "-c", "1", "-w", "3", "-I", g.Dev, g.Gateway}})
		return err == nil
	}
}
