package alerts

import (
	"fmt"
	"strings"
	"time"
)

func clientAlerts() []Alert {
	return []Alert{
		{
			Name: "NoWriterBehindBalancer", Severity: Critical, For: time.Minute,
			Expression: `min by (cluster, instance) (haproxy_backend_active_servers{proxy="writes"}) < 1`,
			Summary:    "HAProxy on {{ $labels.instance }} has no server that accepts writes",
			Meaning:    "Clients of this balancer cannot write.",
			Runbook: "If the cluster has no leader, fix that first. Otherwise run `pgrun site.yml -t haproxy`, which " +
				"reports the cause.",
		},
		{
			Name: "ClientsWaitForPooler", Severity: Warning, For: 5 * time.Minute,
			Expression: `sum by (cluster, instance, database) (pgbouncer_pools_client_waiting_connections) > 0`,
			Summary:    "{{ $value }} clients of {{ $labels.database }} wait for a connection at PgBouncer on {{ $labels.instance }}",
			Meaning:    "All connections of the pool are in use.",
			Runbook:    "Look for statements that take long, or wait for a lock. If there are none, raise pgbouncer.pool_size, or postgres.parameters.max_connections.",
			Needs: "This alert needs PgBouncer's exporter, which Debian 13 has. " +
				"Where apt has no package for it, the alert never fires, and `pgrun site.yml` warns of that.",
		},
	}
}

// addressAlerts returns the alerts for the virtual IPs.
func (c Cluster) addressAlerts() []Alert {
	var list []Alert
	for _, shared := range c.Shared {
		address := shared.Address.String()
		holders := fmt.Sprintf(`count(node_network_address_info{cluster="%s", address="%s"})`, c.Name, address)
		// Count a host that is up but does not report its addresses as a possible holder.
		silent := fmt.Sprintf(`count(up{cluster="%[1]s", job="node", instance=~"%[2]s"} == 0 and on (instance) max by (instance) (up{cluster="%[1]s"}) == 1)`,
			c.Name, strings.Join(shared.Hosts, "|"))
		labels := map[string]string{"cluster": c.Name, "address": address}
		list = append(list,
			Alert{
				Name: "AddressLost", Severity: Critical, For: time.Minute, Labels: labels,
				Expression: "(" + holders + " or vector(0)) + (" + silent + " or vector(0)) < 1",
				Summary:    "No host has the address " + address,
				Meaning:    "Clients that use the address cannot connect.",
				Runbook: "Run `pgrun status`, and read `pgrun logs --service vip,haproxy`. " +
					"`pgrun site.yml -t balancers` starts what is stopped.",
			},
			Alert{
				Name: "AddressTwice", Severity: Critical, For: time.Minute, Labels: labels,
				Expression: holders + " > 1",
				Summary:    "{{ $value }} hosts have the address " + address,
				Meaning: "The balancers do not receive each other's heartbeats. Clients reach one or the other, and lose " +
					"connections.",
				Runbook: "Make sure that the balancers reach each other by VRRP (IP protocol 112), and that no firewall " +
					"blocks it: `pgrun inventory --ports` lists what must be open.",
			})
	}
	return list
}
