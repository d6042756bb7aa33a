// Package balancer holds the verbs of the hosts that run HAProxy, and keepalived or Pacemaker.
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

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Verbs lists the verbs of this package.
func Verbs() []helper.Command {
	return []helper.Command{Command(), SaveState(), Check(), Agent(), Hear()}
}

// Command takes SOCKET COMMANDS. It gives HAProxy the commands at its socket, and prints the answer.
func Command() helper.Command {
	return helper.Command{Name: "haproxy-command", Needs: 2, Run: printAnswer}
}

func printAnswer(_ context.Context, args []string, std helper.Stdio) (int, error) {
	answer, err := command(args[0], strings.Join(args[1:], " "), time.Minute)
	fmt.Fprint(std.Out, answer)
	return 0, err
}

func command(socket, line string, patience time.Duration) (string, error) {
	c, err := send("unix", socket, line+"\n", patience)
	if err != nil {
		return "", err
	}
	defer c.Close()
	answer, err := io.ReadAll(c)
	return string(answer), err
}

// BackendsUp returns the backends of the HAProxy at a socket that have a server for new connections.
func BackendsUp(socket string) (backends []string, err error) {
	state, err := command(socket, "show servers state", 5*time.Second)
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

// send connects and sends a message. Its patience is for reading the answer too.
func send(network, address, message string, patience time.Duration) (net.Conn, error) {
	dialer := net.Dialer{Deadline: time.Now().Add(patience)}
	c, err := dialer.Dial(network, address)
	for errors.Is(err, syscall.EAGAIN) { // the queue of a Unix socket is full: HAProxy is busy, not gone
		time.Sleep(10 * time.Millisecond)
		c, err = dialer.Dial(network, address)
	}
	if err != nil {
		return nil, err
	}
	// A connection that fails here fails the reading too, after what it has received.
	_ = c.SetDeadline(dialer.Deadline)
	_, _ = io.WriteString(c, message)
	return c, nil
}

// SaveState takes SOCKET CONFIG FILE. It saves which servers are up for the process that a
// reload starts: without it, that process takes every server for up until its first
// check, and leads writers to a replica.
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
	state, err := command(socket, "show servers state", 5*time.Second)
	if err != nil {
		return 1, err
	}
	return 0, helper.Replace(file, file+".new", stillConfigured(state, string(config)))
}

// stillConfigured leaves out the servers whose place in the configuration has changed,
// since a saved address or port wins over the configuration's.
func stillConfigured(state, config string) string {
	const name, address, port, checkPort, agentPort, columns = 3, 4, 18, 21, 24, 25
	configured := map[string]bool{}
	for line := range strings.Lines(config) {
		if f := strings.Fields(line); len(f) >= 6 && f[0] == "server" { // server NAME ADDRESS:PORT check port PORT
			configured[strings.Join(f[1:6], " ")] = true
		}
	}
	var kept strings.Builder
	for line := range strings.Lines(state) {
		f := strings.Fields(line)
		switch {
		case len(f) < 2 || strings.Trim(f[0], "0123456789") != "": // no server
			kept.WriteString(line)
		case len(f) != columns: // no version writes other lines yet
		case configured[f[name]+" "+net.JoinHostPort(f[address], f[port])+" check port "+f[checkPort]]:
			f[agentPort] = "0" // there is no agent
			kept.WriteString(strings.Join(f, " ") + "\n")
		}
	}
	return kept.String()
}
