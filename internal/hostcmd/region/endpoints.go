package region

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/balancer"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// EndpointsTable is the table of nftables that refuses connections to the closed ports.
const EndpointsTable = "pgrun_endpoints"

// Endpoints is the JSON file that UpdateEndpoints takes. It is a stored format.
type Endpoints struct {
	// Writes are the ports that are open while this side accepts writes.
	Writes Route `json:"writes"`
	// Reads are open while they lead to a server.
	Reads []Route `json:"reads,omitempty"`
	// HAProxy is its admin socket. Without one, Server is the socket of this host's PostgreSQL, which all ports lead to.
	HAProxy string `json:"haproxy,omitempty"`
	Server  string `json:"server,omitempty"`
	// Members are the URLs of this side's dynamic configuration, and CA the file that verifies them.
	Members []string `json:"members,omitempty"`
	CA      string   `json:"ca,omitempty"`
	// Pooler is the file that describes this host's pooler, if it has one.
	Pooler string `json:"pooler,omitempty"`
}

// Route is a backend of HAProxy with the ports that lead to it.
type Route struct {
	Backend string `json:"backend,omitempty"`
	Ports   []int  `json:"ports,omitempty"`
}

// UpdateEndpoints is `update-endpoints SETTINGS [now]`, which a timer runs as root. It has the kernel refuse
// connections to the ports that lead nowhere, and prints those ports. libpq tries its next host only after a refused
// connection: it gives up at one that a proxy accepts and then closes. With now it asks the members even while HAProxy
// still has a primary.
func UpdateEndpoints() helper.Command {
	run := func(ctx context.Context, args []string, std helper.Stdio) (int, error) {
		file, err := os.Open(args[0])
		if err != nil {
			return 1, fmt.Errorf("%w: site.yml writes it again", err)
		}
		defer file.Close()
		// A procedure runs this beside the timer.
		if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX); err != nil {
			return 1, fmt.Errorf("lock %s: %w", args[0], err)
		}
		var e Endpoints
		if err := json.NewDecoder(file).Decode(&e); err != nil {
			return 1, fmt.Errorf("%s: %w: site.yml writes it again", args[0], err)
		}
		closed, err := e.update(ctx, len(args) > 1)
		if err != nil {
			return 1, err
		}
		return 0, json.NewEncoder(std.Out).Encode(closed)
	}
	return helper.Command{Name: "update-endpoints", Needs: 1, Run: run}
}

// update returns the ports that are closed afterwards.
func (e Endpoints) update(ctx context.Context, now bool) ([]int, error) {
	// Without the table no port is closed. If nft itself is broken, the change below says so.
	listed, _ := exec.CommandContext(ctx, "nft", "--stateless", "--numeric-protocol", "list", "table", "inet",
		EndpointsTable).Output()
	before := ClosedPorts(string(listed))
	closed := e.choosePorts(ctx, before, now)
	slices.Sort(closed)
	if slices.Equal(before, closed) {
		return closed, nil
	}
	load := exec.CommandContext(ctx, "nft", "--file", "-")
	load.Stdin = strings.NewReader(ruleset(closed))
	if out, err := load.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("nft: %w: %s", err, out)
	}
	if containsAny(closed, e.Writes.Ports) && !containsAny(before, e.Writes.Ports) {
		e.resetPooler(ctx)
	}
	return closed, nil
}

func containsAny(list, ports []int) bool {
	return slices.ContainsFunc(ports, func(port int) bool { return slices.Contains(list, port) })
}

// choosePorts returns those to close.
func (e Endpoints) choosePorts(ctx context.Context, before []int, now bool) (closed []int) {
	if e.HAProxy == "" {
		c, err := net.DialTimeout("unix", e.Server, time.Second)
		if errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ECONNREFUSED) {
			return e.Writes.Ports
		}
		if err == nil {
			_ = c.Close()
		}
		return nil
	}
	up, err := balancer.BackendsUp(e.HAProxy)
	if err != nil {
		return before // it may only be busy
	}
	for _, route := range e.Reads {
		if !slices.Contains(up, route.Backend) {
			closed = append(closed, route.Ports...)
		}
	}
	if e.closesWrites(ctx, slices.Contains(up, e.Writes.Backend), containsAny(before, e.Writes.Ports), now) {
		closed = append(closed, e.Writes.Ports...)
	}
	return closed
}

// closesWrites leaves the ports open during a failover within the side: opening them would delay its end.
func (e Endpoints) closesWrites(ctx context.Context, hasPrimary, isClosed, now bool) bool {
	switch {
	case isClosed && !hasPrimary: // a pooler would remember a failed login, and fail its next client
		return true
	case !isClosed && hasPrimary && !now:
		return false
	}
	isStandby := false
	isPrimary := anySays(ctx, e.CA, e.Members, func(s side) bool {
		isStandby = isStandby || s.Follows != nil
		return s.Follows == nil
	})
	if isPrimary || isStandby {
		return !isPrimary
	}
	return !hasPrimary && !e.holdsClients(ctx) // the side is fenced, or lost
}

var closedPort = regexp.MustCompile(`tcp dport (\d+) `)

// ClosedPorts returns the ports in what nft lists of EndpointsTable.
func ClosedPorts(listed string) (ports []int) {
	for _, found := range closedPort.FindAllStringSubmatch(listed, -1) {
		port, _ := strconv.Atoi(found[1])
		ports = append(ports, port)
	}
	return ports
}

// ruleset replaces the table in one transaction. Its chain comes after a firewall's, and open connections stay.
func ruleset(closed []int) string {
	text := fmt.Sprintf("table inet %s\ndelete table inet %[1]s\n", EndpointsTable)
	if len(closed) == 0 {
		return text
	}
	text += "table inet " + EndpointsTable + " {\nchain input {\ntype filter hook input priority 10\n"
	for _, port := range closed {
		text += fmt.Sprintf("tcp dport %d tcp flags & (syn | ack) == syn reject with tcp reset\n", port)
	}
	return text + "}\n}\n"
}
