package pgbouncer

import (
	"strconv"

	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/roles/pgbouncer/internal/ini"
	"github.com/pgrun/pgrun/runner"
)

// Publish lets HAProxy on the same balancer know whether to keep the pooler's connections open during a failover.
func (r *Role) Publish(v *runner.View) any {
	return pooling.Published{WaitForFailover: r.WaitForFailover && pooling.IsOnBalancer(v)}
}

// waitSeconds returns how long clients wait for a new leader, or 0.
func waitSeconds(v *runner.View) int { return int(pooling.MaxWait(v).Seconds()) }

// warnOfShortTimeout warns of a parameter that ends the wait for a new leader early.
func warnOfShortTimeout(v *runner.View, s ini.Setting) {
	switch s.Name {
	case "client_login_timeout", "query_timeout", "query_wait_timeout", "server_connect_timeout":
		seconds, _ := strconv.ParseFloat(s.Value, 64) // ini.Parse has checked it
		if wait := waitSeconds(v); seconds > 0 && seconds < float64(wait) {
			v.Warning("parameters."+s.Name, "clients get errors after %s s, but a failover may take %d s: "+
				"raise it, or set pgbouncer.wait_for_failover to false", s.Value, wait)
		}
	}
}
