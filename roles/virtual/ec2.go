package virtual

import "github.com/pgrun/pgrun/runner"

// WarnOnEC2 says that the addresses would not work on an instance: a VPC ignores gratuitous ARP.
func WarnOnEC2(v *runner.View) {
	if v.Host.Instance != "" {
		v.Warning("virtual_ips", "a VPC of EC2 does not move addresses, so clients will not reach the balancer that "+
			"holds a virtual IP: leave this section out, and put a Network Load Balancer (NLB) in front of HAProxy")
	}
}
