package haproxy

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const (
	// routeTimeout allows for a lost SYN.
	routeTimeout = 2500 * time.Millisecond
	// recheckTimeout is how long HAProxy may take to check a server again whose Patroni has just started.
	recheckTimeout = 5 * time.Second
)

// showRoutes reports for each server whether writes would reach it if it were the leader. It goes by the running
// configuration, which may be older than the inventory.
func (r *Role) showRoutes(ctx context.Context, o *runner.Observer) (answer queries.ByName, err error) {
	u, err := o.Unit(ctx, unit)
	if err != nil || !u.Running() {
		return answer, err
	}
	text, err := o.ReadFile(ctx, configPath, 0)
	if err != nil {
		return answer, err
	}
	blocked := probeServers(ctx, o, string(text))
	states, err := r.awaitChecks(ctx, o, blocked)
	answer = queries.ByName{}
	for _, s := range states {
		why := queries.Reachable
		switch {
		case s.isDisabled():
			why = fmt.Sprintf("it is set to %s at HAProxy's socket (to re-enable it on that balancer: `sudo %s`)", s.status,
				enableCommand(ctx, o, writes+"/"+s.server))
		case blocked[s.server] != "":
			why = blocked[s.server]
		case s.lacksResponse():
			why = "HAProxy's health check gets no response from Patroni (" + s.check + ")"
		}
		answer[s.server] = why
	}
	return answer, err
}

// lacksResponse reports whether the last health check ended without a response, be it positive or negative.
func (s serverState) lacksResponse() bool {
	check := strings.TrimPrefix(s.check, "* ")
	return strings.HasPrefix(check, "L4") || strings.HasPrefix(check, "L6") || check == "L7TOUT" || check == "SOCKERR"
}

// awaitChecks returns the servers of the writes port, once a failed check of those with open ports had time to pass.
//
// Bounded: by the interval of HAProxy's checks.
func (r *Role) awaitChecks(ctx context.Context, o *runner.Observer, blocked map[string]string) ([]serverState, error) {
	for end := time.Now().Add(recheckTimeout); ; {
		text, err := r.fetchStats(ctx, o.Reader, "/;csv")
		if err != nil {
			return nil, err
		}
		states, err := serverStates(text, writes)
		isSettled := true
		for _, s := range states {
			isSettled = isSettled && (!s.lacksResponse() || s.isDisabled() || blocked[s.server] != "")
		}
		if isSettled || time.Now().After(end) {
			return states, err
		}
		if err := modules.Pause(ctx, 500*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

// probeServers connects to both ports of each server, and returns by server which of them fail. HAProxy itself tries
// the clients' port only when it has a client for that server.
func probeServers(ctx context.Context, r modules.Reader, configuration string) map[string]string {
	var mu sync.Mutex
	var group sync.WaitGroup
	blocked := map[string]string{}
	for _, found := range serverLine.FindAllStringSubmatch(configuration, -1) {
		name, host, ports := found[1], found[2], found[3:5]
		mu.Lock()
		_, isProbed := blocked[name] // each of HAProxy's ports lists all servers
		if !isProbed {
			blocked[name] = ""
			group.Go(func() {
				why := probePorts(ctx, r, host, ports)
				mu.Lock()
				defer mu.Unlock()
				blocked[name] = why
			})
		}
		mu.Unlock()
	}
	group.Wait()
	return blocked
}

func probePorts(ctx context.Context, r modules.Reader, host string, ports []string) string {
	var failures []string
	for _, port := range ports {
		switch _, err := r.Get(ctx, modules.Request{URL: "tcp://" + host + ":" + port, Deadline: routeTimeout}); {
		case errors.Is(err, syscall.ECONNREFUSED):
			failures = append(failures, "port "+port+" refuses the connection")
		case err != nil:
			failures = append(failures, "port "+port+" does not respond")
		}
	}
	return strings.Join(failures, ", ")
}
