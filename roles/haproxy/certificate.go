package haproxy

import (
	"net/netip"

	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// own is for whom the certificate of the statistics is, on every balancer: no host can have a name
// that ends like this (RFC 6761). Clients of PostgreSQL connect to HAProxy by all names and addresses
// of its host, and whoever breaks into it could pass for the database with a certificate for these.
const own = "haproxy.invalid"

// certified reports whether the statistics speak TLS. Browsers and Prometheus read them, and
// have no certificate to show, so it does not matter whether members know each other by theirs.
func certified(v *runner.View) bool { return runner.Section[*pki.Role](v).On() }

// certificates returns that of the statistics. HAProxy reads the key before it gives up root's
// rights.
func certificates(v *runner.View) []runner.Certificate {
	if !certified(v) {
		return nil
	}
	return []runner.Certificate{{Purpose: Name, Owner: "root", Name: own}}
}

// metrics is where Prometheus finds them.
func (r *Role) metrics(v *runner.View, at netip.Addr) []runner.Endpoint {
	if !v.Monitored() {
		return nil
	}
	endpoint := runner.Endpoint{Job: Name, Address: runner.HTTP(at, r.StatisticsPort)}
	if certified(v) {
		endpoint.Address.Scheme, endpoint.Certificate = "https", own
	}
	return []runner.Endpoint{endpoint}
}

// visitors are the groups that have to reach a port. Monitor hosts of another cluster are not
// among all, and get only to the statistics.
func (r *Role) visitors(v *runner.View, port int) []string {
	if port == r.StatisticsPort && v.Related(runner.Watches) != nil {
		return []string{"all", runner.Monitors}
	}
	return []string{"all"}
}
