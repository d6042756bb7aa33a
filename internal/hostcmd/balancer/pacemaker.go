package balancer

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// The OCF exit codes. A plain error exits with 1, which is OCF's generic error.
const (
	unimplemented = 3
	notRunning    = 7
)

//go:embed agent.xml
var metaData string

// Agent returns the OCF resource agent with which Pacemaker monitors HAProxy. Its arguments are ACTION followed by the
// arguments of [Check]. systemd runs HAProxy on every load balancer, so the "start" action only checks HAProxy, and
// "stop" leaves it running. The virtual IP addresses are colocated with this resource.
func Agent() helper.Command { return helper.Command{Name: "haproxy-ocf", Needs: 2, Run: runAgent} }

func runAgent(_ context.Context, args []string, std helper.Stdio) (int, error) {
	poolers, others := splitPoolers(args[2:])
	return agent{"/run/resource-agents/pgrun-haproxy", args[1], others, poolers, time.Sleep}.runAction(args[0], std)
}

type agent struct {
	started string // a file that exists while the resource is started
	socket  string
	others  []string
	poolers poolers
	sleep   func(time.Duration)
}

func (a agent) runAction(action string, std helper.Stdio) (int, error) {
	switch action {
	case "start":
		if err := a.checkAlive(); err != nil {
			return 1, err
		}
		if err := os.MkdirAll(filepath.Dir(a.started), 0o777); err != nil {
			return 0, err
		}
		return 0, os.WriteFile(a.started, nil, 0o666)
	case "stop":
		return 0, osfile.Remove(a.started)
	case "monitor":
		if !osfile.Exists(a.started) {
			return notRunning, nil
		}
		if err := a.runMonitor(); err != nil {
			return 0, err
		}
		return 0, a.checkPooler()
	case "meta-data":
		fmt.Fprint(std.Out, metaData)
	case "validate-all":
	default:
		return unimplemented, nil
	}
	return 0, nil
}

// checkAlive fails if two consecutive checks get no response from HAProxy.
func (a agent) checkAlive() error {
	if isHealthy(a.socket, nil) {
		return nil
	}
	a.sleep(time.Second)
	if isHealthy(a.socket, nil) {
		return nil
	}
	return errors.New("ocf-exit-reason:HAProxy does not respond")
}

// checkPooler fails if two consecutive checks find that another balancer's PgBouncer should get the clients. systemd
// restarts a crashed PgBouncer in between.
func (a agent) checkPooler() error {
	if !a.poolers.isOtherBetter() {
		return nil
	}
	a.sleep(2 * time.Second)
	if !a.poolers.isOtherBetter() {
		return nil
	}
	return errors.New("ocf-exit-reason:PgBouncer does not respond, but that of another balancer does")
}

// runMonitor implements the OCF "monitor" action. It retries a failed check, because load balancers do not all detect a
// new leader at the same moment.
func (a agent) runMonitor() error {
	for range 5 {
		if isHealthy(a.socket, a.others) {
			return nil
		}
		if err := a.checkAlive(); err != nil {
			return err
		}
		a.sleep(2 * time.Second)
	}
	return errors.New("ocf-exit-reason:HAProxy cannot reach the leader, but another balancer can")
}
