package firewall

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strconv"
	"strings"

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
