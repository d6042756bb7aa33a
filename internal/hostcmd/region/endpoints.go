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

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/hostcmd/balancer"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// EndpointsTable is the nftables table that rejects connections to the closed ports.
const EndpointsTable = "pgrun_endpoints"

// Endpoints is the JSON file that UpdateEndpoints takes. It is a stored format.
type Endpoints struct {
	// Writes are the ports that are open while this cluster accepts writes.
	Writes Route `json:"writes"`
	// Reads are the ports that are open while their backend has a server.
	Reads []Route `json:"reads,omitempty"`
	// HAProxy is the path of HAProxy's admin socket. Without it, all ports route to this host's PostgreSQL, whose socket
	// is Server.
	HAProxy string `json:"haproxy,omitempty"`
	Server  string `json:"server,omitempty"`
	// Members are the URLs of this cluster's dynamic configuration, and CA is the file that verifies their certificates.
	Members []string `json:"members,omitempty"`
	CA      string   `json:"ca,omitempty"`
	// Pooler is the file that describes this host's pooler, if it has one.
	Pooler string `json:"pooler,omitempty"`
}

// Route is an HAProxy backend with the ports that route to it.
type Route struct {
	Backend string `json:"backend,omitempty"`
	Ports   []int  `json:"ports,omitempty"`
}

// UpdateEndpoints returns the command `update-endpoints SETTINGS [now]`, which a timer runs as root. It makes the
// kernel reject connections to ports that have no backend, and prints those ports. libpq tries its next host after a
// refused connection, but not after a proxy accepts the connection and closes it. With the argument "now", the command
// queries the members even if HAProxy still routes to a primary.
func UpdateEndpoints() helper.Command {
	run := func(ctx context.Context, args []string, std helper.Stdio) (int, error) {
		var e Endpoints
		file, err := openSettings(args[0], &e)
		if err != nil {
			return 1, err
		}
		defer file.Close()
		if err := lockSettings(file); err != nil {
			return 1, err
		}
		closed, err := e.updatePorts(ctx, len(args) > 1)
		if err != nil {
			return 1, err
		}
		return 0, json.NewEncoder(std.Out).Encode(closed)
	}
	return helper.Command{Name: "update-endpoints", Needs: 1, Run: run}
}

func openSettings[T Endpoints | ImportPorts](path string, into *T) (*os.File, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("%w: run site.yml to rewrite the file", err)
	}
	if err := json.NewDecoder(file).Decode(into); err != nil {
		_ = file.Close()
		return nil, fmt.Errorf("%s: %w: run site.yml to rewrite the file", path, err)
	}
	return file, nil
}

// lockSettings is needed because a procedure may run a command at the same time as the timer.
func lockSettings(file *os.File) error {
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("cannot lock %s: %w", file.Name(), err)
	}
	return nil
}

// listTable returns "" without the table. If nft itself is broken, the next change reports it.
func listTable(ctx context.Context, name string) string {
	listed, _ := exec.CommandContext(ctx, "nft", "--stateless", "--numeric-protocol", "list", "table", "inet",
		name).Output()
	return string(listed)
}

func loadRuleset(ctx context.Context, text string) error {
	load := exec.CommandContext(ctx, "nft", "--file", "-")
	load.Stdin = strings.NewReader(text)
	if out, err := load.CombinedOutput(); err != nil {
		return fmt.Errorf("nft: %w: %s", err, out)
	}
	return nil
}

// updatePorts closes or reopens the load balancer's ports as needed, and returns the ports that are now closed.
func (e Endpoints) updatePorts(ctx context.Context, now bool) ([]int, error) {
	before := ClosedPorts(listTable(ctx, EndpointsTable))
	closed := e.choosePorts(ctx, before, now)
	slices.Sort(closed)
	if slices.Equal(before, closed) {
		return closed, nil
	}
	if err := loadRuleset(ctx, buildRuleset(closed)); err != nil {
		return nil, err
	}
	if containsAny(closed, e.Writes.Ports) && !containsAny(before, e.Writes.Ports) {
		readPooler(e.Pooler).reset(ctx, listDatabases)
	}
	return closed, nil
}

func containsAny(list, ports []int) bool {
	return slices.ContainsFunc(ports, func(port int) bool { return slices.Contains(list, port) })
}

// choosePorts returns the ports to close.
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
		return before // HAProxy may only be busy
	}
	for _, route := range e.Reads {
		if !slices.Contains(up, route.Backend) {
			closed = append(closed, route.Ports...)
		}
	}
	if e.shouldCloseWrites(ctx, slices.Contains(up, e.Writes.Backend), containsAny(before, e.Writes.Ports), now) {
		closed = append(closed, e.Writes.Ports...)
	}
	return closed
}

// shouldCloseWrites reports whether to close the write ports. They stay open during a failover within the cluster,
// because closing and later reopening them would prolong the outage.
func (e Endpoints) shouldCloseWrites(ctx context.Context, hasPrimary, isClosed, now bool) bool {
	switch {
	case isClosed && !hasPrimary: // PgBouncer would cache a failed login, and then reject its next client
		return true
	case !isClosed && hasPrimary && !now:
		return false
	}
	isStandby := false
	isPrimary := anyMemberMatches(ctx, e.CA, e.Members, func(s side) bool {
		isStandby = isStandby || s.Follows != nil
		return s.Follows == nil
	})
	if isPrimary || isStandby {
		return !isPrimary
	}
	return !hasPrimary && !e.holdsClients(ctx) // the cluster is fenced or lost
}

var closedPort = regexp.MustCompile(`tcp dport (\d+) `)

// ClosedPorts returns the ports in nft's listing of EndpointsTable.
func ClosedPorts(listed string) (ports []int) {
	for _, found := range closedPort.FindAllStringSubmatch(listed, -1) {
		port, _ := strconv.Atoi(found[1])
		ports = append(ports, port)
	}
	return ports
}

// buildRuleset returns nftables rules that reject new connections to the closed ports. The rules replace pgrun's table
// in one transaction, and are evaluated after the firewall's rules. Existing connections stay open.
func buildRuleset(closed []int) string { return replaceTable(EndpointsTable, rejectPorts(closed)) }

func replaceTable(name, rules string) string {
	text := fmt.Sprintf("table inet %s\ndelete table inet %[1]s\n", name)
	if rules == "" {
		return text
	}
	return text + "table inet " + name + " {\nchain input {\ntype filter hook input priority 10\n" + rules + "}\n}\n"
}

func rejectPorts(ports []int) (rules string) {
	for _, port := range ports {
		rules += fmt.Sprintf("tcp dport %d tcp flags & (syn | ack) == syn reject with tcp reset\n", port)
	}
	return rules
}
