package pgmonitor

import (
	"context"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// Claims are the exporters of a host, what they need in the database, and what collects the
// metrics on the monitor hosts.
func (r *Role) Claims(v *runner.View) runner.Claims {
	if !v.Monitored() {
		return runner.Claims{}
	}
	var claims runner.Claims
	if certified(v) {
		claims.Certificates = []runner.Certificate{{Purpose: Name, Owner: account(v)}}
	}
	for _, e := range r.exporters(v) {
		claims.Units, claims.Packages = append(claims.Units, e.unit(v)), append(claims.Packages, e.name)
		claims.Ports = append(claims.Ports, runner.Port{Number: e.port, Key: e.key, What: e.title, Unit: e.unit(v), Groups: []string{runner.Monitors}})
		claims.Metrics = append(claims.Metrics, runner.Endpoint{Job: e.job, Address: e.address(v), Password: true})
	}
	if v.Host.In("postgres") {
		claims.Roles, claims.Rules, claims.Objects = []string{user}, rules(), objects(v)
	}
	if !collects(v) {
		return claims
	}
	claims.Units = append(claims.Units, prometheus, alertmanager)
	claims.Packages = append(claims.Packages, collecting().Names...)
	claims.Ports = append(claims.Ports,
		runner.Port{Number: r.PrometheusPort, Key: "prometheus_port", What: "Prometheus", Unit: prometheus},
		runner.Port{Number: r.AlertmanagerPort, Key: "alertmanager_port", What: "Alertmanager", Unit: alertmanager})
	if v.Size(runner.Monitors) > 1 {
		for _, protocol := range []string{"", "udp"} {
			claims.Ports = append(claims.Ports, runner.Port{
				Number: r.AlertmanagerPeerPort, Protocol: protocol, Key: "alertmanager_peer_port", What: "Alertmanager for the others", Unit: alertmanager,
				Groups: []string{runner.Monitors},
			})
		}
	}
	return claims
}

// collecting are the packages of the monitor hosts.
func collecting() apt.Packages {
	return apt.Packages{Names: []string{prometheus, alertmanager}, Hold: true, Services: []string{prometheus, alertmanager}}
}

// packages are those of a host.
func (r *Role) packages(ctx context.Context, o *runner.Observer) (apt.Packages, error) {
	all := apt.Packages{Hold: true}
	list, err := r.available(ctx, o)
	if err != nil {
		return all, err
	}
	for _, e := range list {
		all.Names, all.Services = append(all.Names, e.name), append(all.Services, e.name)
	}
	if collects(o.View) {
		all.Names, all.Services = append(all.Names, collecting().Names...), append(all.Services, collecting().Services...)
	}
	return all, nil
}

// Installation returns the packages of a host, unless somebody else's Prometheus is there.
func (r *Role) Installation(ctx context.Context, o *runner.Observer) (modules.Module, error) {
	if collects(o.View) {
		if err := refuseForeign(ctx, o); err != nil {
			return nil, err
		}
	}
	return r.packages(ctx, o)
}
