package etcdstop

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// CheckPlain returns the command "etcd-check-plain CONFIG", which fails if a member that has just started cannot serve
// clients without TLS. On a port that has both transports, etcd 3.4.23 does so only if it wins a race at its start.
func CheckPlain() helper.Command {
	run := func(ctx context.Context, args []string, _ helper.Stdio) (int, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		c, err := newClient(args[0])
		if err != nil {
			return 1, err
		}
		_, err = c.call(ctx, c.own+"/v3/maintenance/status", "{}")
		if err != nil && strings.HasSuffix(err.Error(), http.StatusText(http.StatusServiceUnavailable)) {
			return 1, errors.New("etcd serves no clients without TLS after this start, so systemd starts it again")
		}
		return 0, nil // any other fault is no reason to end a member
	}
	return helper.Command{Name: "etcd-check-plain", Needs: 1, Run: run}
}
