package haproxy

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/runner"
)

var (
	packageVersion = regexp.MustCompile(`^[A-Za-z0-9.+:~-]+\*?$`)
	userName       = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)
	lagSize        = regexp.MustCompile(`^([0-9]+(kB|MB|GB)?)?$`)
)

// Validate reports problems of the section. Whatever reaches the template is
// checked here against the grammar of HAProxy's configuration.
func (r *Role) Validate(v *runner.View) {
	r.validateBind(v)
	r.validateStatistics(v)
	r.validateLimits(v)
	r.validateServers(v)
	for i, network := range r.ClientNetworks {
		runner.Section[*cluster.Role](v).RefuseOpen(v, fmt.Sprintf("client_networks[%d]", i), network)
	}
	if r.Version != "" && !packageVersion.MatchString(r.Version) {
		v.Problem("version", "%q is not a package version: write it as dpkg does, like 3.0.11-1+deb13u3 or 3.0.*", r.Version)
	}
}

func (r *Role) validateBind(v *runner.View) {
	if len(r.Bind) == 0 {
		v.Problem("bind", "is empty: name the addresses to listen on, or * for all")
	}
	for i, host := range r.Bind {
		key := fmt.Sprintf("bind[%d]", i)
		if host == "*" {
			if len(r.Bind) > 1 {
				v.Problem(key, "* is all addresses: leave the others out")
			}
			continue
		}
		if a, err := netip.ParseAddr(host); err != nil || a.Zone() != "" {
			v.Problem(key, "%q is neither an IP address nor *", host)
		}
	}
}

func (r *Role) validateStatistics(v *runner.View) {
	if !userName.MatchString(r.StatisticsUser) {
		v.Problem("statistics_user", "%q is not a user name: use letters, digits, dot, dash and underscore", r.StatisticsUser)
	}
	if !r.StatisticsPassword.IsSet() && v.Host.In("balancers") { // a pooler beside the server only reads the section
		v.Problem("statistics_password", "is missing: the statistics page has no default password. Write it, or say where it is: statistics_password: !env HAPROXY_STATISTICS_PASSWORD")
	}
	for i, network := range r.MetricsNetworks {
		if network.Bits() == 0 {
			v.Warning(fmt.Sprintf("metrics_networks[%d]", i), "%s lets everybody read the metrics, with the names and addresses of the servers: name the networks of the Prometheus servers", network)
		}
	}
}

// ValidateSecrets reports a password that is easily guessed, or that HAProxy's
// configuration cannot carry.
func (r *Role) ValidateSecrets(v *runner.View) {
	if err := r.checkPassword(); err != nil {
		v.Problem("statistics_password", "%v", err)
	}
}

// checkPassword finds what HAProxy's configuration cannot carry in single
// quotes, and what is too short. The host looks at it again.
func (r *Role) checkPassword() error {
	if strings.ContainsFunc(r.StatisticsPassword.Reveal(), func(c rune) bool { return c < 0x20 || c == 0x7f || c == '\'' }) {
		return errors.New("holds a single quote or a control character, which HAProxy's configuration cannot carry")
	}
	if short := r.StatisticsPassword.Short(); short != "" {
		return errors.New(short)
	}
	return nil
}

func (r *Role) validateLimits(v *runner.View) {
	if !lagSize.MatchString(r.MaxLag) {
		v.Problem("max_lag", "%q is not a size: write bytes, or a number with kB, MB or GB, like 100MB", r.MaxLag)
	}
	if r.MaxConnections < 10 || r.MaxConnections > 50000 {
		v.Problem("max_connections", "%d is out of range: write 10 to 50000", r.MaxConnections)
	}
	for _, d := range []struct {
		key        string
		value      time.Duration
		least, top time.Duration
	}{
		{"connect_timeout", r.ConnectTimeout, 100 * time.Millisecond, time.Minute},
		{"idle_timeout", r.IdleTimeout, 10 * time.Second, 20 * 24 * time.Hour},
		{"hard_stop_after", r.HardStopAfter, time.Second, 20 * 24 * time.Hour},
	} {
		if d.value < d.least || d.value > d.top {
			v.Problem(d.key, "%s is out of range: write %s to %s", d.value, d.least, d.top)
		}
	}
}

func (r *Role) validateServers(v *runner.View) {
	type unfit struct{ why string }
	found := runner.PerCluster(v, unfit{}, func() unfit {
		if _, err := findServers(v); err != nil {
			return unfit{err.Error()}
		}
		return unfit{}
	})
	if found.why != "" {
		v.Problem("", "%s", found.why)
	}
	if v.Size("postgres") == 0 {
		v.Warning("", "the cluster %s has no host in the group postgres: there is nothing to lead clients to", v.Cluster)
	}
}
