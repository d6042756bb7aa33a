package balancer

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// The exit codes of OCF. A plain error has its code for one, 1.
const (
	unimplemented = 3
	notRunning    = 7
)

//go:embed agent.xml
var metaData string

// Agent takes ACTION SOCKET [ADDRESS:PORT...], the latter as Check does. It is the OCF resource agent that
// is Pacemaker's view of HAProxy, which systemd runs on every balancer. Starting the resource tries
// HAProxy, and stopping it leaves HAProxy alone. While the resource is here, the addresses are too.
func Agent() helper.Command { return helper.Command{Name: "haproxy-ocf", Needs: 2, Run: act} }

func act(_ context.Context, args []string, std helper.Stdio) (int, error) {
	return agent{"/run/resource-agents/pgrun-haproxy", args[1], args[2:], time.Sleep}.do(args[0], std)
}

type agent struct {
	started string // a file that is there while the resource is
	socket  string
	others  []string
	sleep   func(time.Duration)
}

func (a agent) do(action string, std helper.Stdio) (int, error) {
	switch action {
	case "start":
		if err := a.alive(); err != nil {
			return 1, err
		}
		if err := os.MkdirAll(filepath.Dir(a.started), 0o777); err != nil {
			return 0, err
		}
		return 0, os.WriteFile(a.started, nil, 0o666)
	case "stop":
		if err := os.Remove(a.started); !errors.Is(err, fs.ErrNotExist) {
			return 0, err
		}
	case "monitor":
		if _, err := os.Stat(a.started); err != nil {
			return notRunning, nil
		}
		return 0, a.monitor()
	case "meta-data":
		fmt.Fprint(std.Out, metaData)
	case "validate-all":
	default:
		return unimplemented, nil
	}
	return 0, nil
}

// alive fails if HAProxy does not answer twice in a row.
func (a agent) alive() error {
	if healthy(a.socket, nil) {
		return nil
	}
	a.sleep(time.Second)
	if healthy(a.socket, nil) {
		return nil
	}
	return errors.New("ocf-exit-reason:HAProxy does not answer")
}

// monitor is patient, since balancers do not find a new leader at the same moment.
func (a agent) monitor() error {
	for range 5 {
		if healthy(a.socket, a.others) {
			return nil
		}
		if err := a.alive(); err != nil {
			return err
		}
		a.sleep(2 * time.Second)
	}
	return errors.New("ocf-exit-reason:HAProxy does not reach the leader, and another balancer does")
}
