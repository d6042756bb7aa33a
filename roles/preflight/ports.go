package preflight

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/runner"
)

// bindTime is how long a unit may count as active before it fails to open its port.
const bindTime = 10 * time.Second

// checkPorts reports the ports of this host's services that another process has taken.
func checkPorts(ctx context.Context, o *runner.Observer) (string, error) {
	var listening map[int]procfs.Socket
	var wrong []string
	for _, p := range o.Host.Ports() {
		unit, err := o.Unit(ctx, p.Unit)
		if err != nil {
			return "", err
		}
		if p.Protocol != "" || unit.ActiveState == "active" && time.Since(unit.Started) > bindTime {
			continue
		}
		if listening == nil { // reading the kernel's table is slow
			if listening, err = procfs.Listening(ctx, o, "tcp"); err != nil {
				return "", err
			}
		}
		socket, taken := listening[p.Number]
		if !taken {
			continue
		}
		owner, err := findOwner(ctx, o, socket.Inode)
		if err != nil {
			return "", err
		}
		if !owner.mayListen(p, unit.Running()) {
			wrong = append(wrong, fmt.Sprintf("port %d (%s) is taken by %s", p.Number, p.What, owner))
		}
	}
	return strings.Join(wrong, "; "), nil
}

// process is the owner of a socket. Its fields are empty if they are unknown.
type process struct{ name, pid, cgroup string }

func (p process) String() string {
	if p.pid == "" {
		return "another process"
	}
	return fmt.Sprintf("%s (pid %s)", p.name, p.pid)
}

// mayListen reports whether the process belongs to the port's service, whose further units have names that begin alike.
func (p process) mayListen(port runner.Port, unitRuns bool) bool {
	inService := strings.Contains(p.cgroup, "/"+strings.TrimSuffix(port.Unit, ".service"))
	return inService || unitRuns && p.cgroup == "" || port.Process != "" && p.name == port.Process
}

// findOwner returns the process that has a socket open.
func findOwner(ctx context.Context, o *runner.Observer, inode string) (process, error) {
	entries, err := o.ReadDir(ctx, "/proc")
	if err != nil {
		return process{}, err
	}
	for _, pid := range entries {
		if _, err := strconv.Atoi(pid); err != nil {
			continue
		}
		descriptors, _ := o.ReadDir(ctx, "/proc/"+pid+"/fd") // here and below, the process may have exited
		for _, fd := range descriptors {
			if link, _ := o.Lstat(ctx, "/proc/"+pid+"/fd/"+fd); link == nil || link.Target != "socket:["+inode+"]" {
				continue
			}
			name, _ := o.ReadFile(ctx, "/proc/"+pid+"/comm", 0)
			cgroup, _ := o.ReadFile(ctx, "/proc/"+pid+"/cgroup", 0)
			return process{name: strings.TrimSpace(string(name)), pid: pid, cgroup: string(cgroup)}, nil
		}
	}
	return process{}, nil
}
