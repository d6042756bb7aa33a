package pooling

import (
	"net/netip"

	"github.com/pgrun/pgrun/internal/hostcmd/balancer"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/runner"
)

// ListCheckArgs returns the arguments with which the virtual IP's health check compares this balancer's PgBouncer with
// the others. It returns nil unless this balancer and another one have a pooler.
func ListCheckArgs(v *runner.View) (args []string) {
	for _, p := range virtual.Others(v) {
		if pooler, writes := findAddress(p), virtual.OwnDoors(p); pooler != "" && len(writes) > 0 {
			args = append(args, balancer.OtherPoolerArg(pooler, writes[0]))
		}
	}
	own := findAddress(v.Host)
	if own == "" || args == nil {
		return nil
	}
	return append([]string{balancer.OwnPoolerArg(own)}, args...)
}

// findAddress returns the ADDRESS:PORT of a balancer's PgBouncer, or "".
func findAddress(p runner.Peer) string {
	for _, endpoint := range p.Doors(runner.DoorWrites) {
		if endpoint.Rank > 0 && !endpoint.Shared {
			return netip.AddrPortFrom(endpoint.Address, uint16(endpoint.Port)).String()
		}
	}
	return ""
}
