// Package balancer holds the helper commands for hosts that run HAProxy with keepalived or Pacemaker.
package balancer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Commands lists the helper commands of this package.
func Commands() []helper.Command {
	return []helper.Command{Command(), SaveState(), Check(), Agent(), Hear()}
}

// Command returns the helper command that sends commands to HAProxy and prints the response. Its arguments are SOCKET
// COMMANDS.
func Command() helper.Command {
	return helper.Command{Name: "haproxy-command", Needs: 2, Run: printAnswer}
}

func printAnswer(_ context.Context, args []string, std helper.Stdio) (int, error) {
	answer, err := sendCommand(args[0], strings.Join(args[1:], " "), time.Minute)
	fmt.Fprint(std.Out, answer)
	return 0, err
}

func sendCommand(socket, line string, timeout time.Duration) (string, error) {
	c, err := dialAndSend("unix", socket, line+"\n", timeout)
	if err != nil {
		return "", err
	}
	defer c.Close()
	answer, err := io.ReadAll(c)
	return string(answer), err
}

// BackendsUp queries HAProxy through its socket, and returns the backends that have a server available for new
// connections.
func BackendsUp(socket string) (backends []string, err error) {
	state, err := sendCommand(socket, "show servers state", 5*time.Second)
	if err != nil {
		return nil, err
	}
	if !strings.Contains(state, "# be_id") {
		return nil, fmt.Errorf("HAProxy at %s lists no servers: %.80q", socket, state)
	}
	const backend, operational, up = 1, 5, "2"
	for line := range strings.Lines(state) {
		if f := strings.Fields(line); len(f) > operational && f[operational] == up {
			backends = append(backends, f[backend])
		}
	}
	return backends, nil
}

// dialAndSend connects and sends a message. The timeout also covers reading the response.
func dialAndSend(network, address, message string, timeout time.Duration) (net.Conn, error) {
	dialer := net.Dialer{Deadline: time.Now().Add(timeout)}
	c, err := dialer.Dial(network, address)
	for errors.Is(err, syscall.EAGAIN) { // the Unix socket's backlog is full: HAProxy is busy, not down
		time.Sleep(10 * time.Millisecond)
		c, err = dialer.Dial(network, address)
	}
	if err != nil {
		return nil, err
	}
	// If the write fails, the read fails too, after returning what was received.
	_ = c.SetDeadline(dialer.Deadline)
	_, _ = io.WriteString(c, message)
	return c, nil
}

// SaveState takes the arguments SOCKET CONFIG FILE. It saves HAProxy's server states before a reload. Without them, the
// new HAProxy process would treat every server as up until the first health check, and could route writes to a replica.
func SaveState() helper.Command {
	return helper.Command{Name: "haproxy-save-state", Needs: 3, Run: saveState}
}

func saveState(_ context.Context, args []string, _ helper.Stdio) (int, error) {
	socket, file := args[0], args[2]
	_ = os.Remove(file) // an old state is worse than none
	config, err := os.ReadFile(args[1])
	if err != nil {
		return 1, err
	}
	state, err := sendCommand(socket, "show servers state", 5*time.Second)
	if err != nil {
		return 1, err
	}
	endPooledWait(socket, state)
	return 0, atomicfile.Publish(file, stillConfigured(state, string(config)))
}

// endPooledWait makes the old process close the pooler's connections that wait for a leader. It checks no servers after
// the reload, so they would go on waiting when there is one.
func endPooledWait(socket, state string) {
	if strings.Contains(state, " no:leader ") {
		// If this fails, the wait ends by its timeout.
		_, _ = sendCommand(socket, "set server pooled/no:leader state maint", 5*time.Second)
	}
}

// stillConfigured filters HAProxy's saved server states. It drops each server whose address or ports have changed in
// the configuration, because the saved values would override the new ones.
func stillConfigured(state, config string) string {
	const backend, name, address, port, checkPort, checkAddress, agentPort, columns = 1, 3, 4, 18, 21, 22, 24, 25
	checkPorts := parseCheckPorts(config)
	var kept strings.Builder
	for line := range strings.Lines(state) {
		f := strings.Fields(line)
		if len(f) < 2 || strings.Trim(f[0], "0123456789") != "" { // not a server line
			kept.WriteString(line)
			continue
		}
		if len(f) != columns { // no current version writes such lines
			continue
		}
		// A server that is checked through a socket now keeps its state, such as MAINT, from when it had a port.
		if wanted := checkPorts[f[backend]+" "+f[name]+" "+net.JoinHostPort(f[address], f[port])]; wanted == "0" ||
			wanted == f[checkPort] {
			f[checkPort], f[checkAddress], f[agentPort] = wanted, "-", "0" // there is no agent
			kept.WriteString(strings.Join(f, " ") + "\n")
		}
	}
	return kept.String()
}

// parseCheckPorts returns the port of each checked server, by "BACKEND NAME ADDRESS:PORT".
func parseCheckPorts(config string) map[string]string {
	checkPorts, section := map[string]string{}, ""
	for line := range strings.Lines(config) {
		switch f := strings.Fields(line); {
		case len(f) == 2 && (f[0] == "listen" || f[0] == "backend"):
			section = f[1]
		case len(f) >= 6 && f[0] == "server" && f[3] == "check": // server NAME ADDRESS:PORT check port PORT
			checkPorts[section+" "+f[1]+" "+f[2]] = f[5]
		case len(f) == 4 && f[0] == "server" && f[3] == "check": // through a Unix socket
			checkPorts[section+" "+f[1]+" "+f[2]] = "0"
		}
	}
	return checkPorts
}
