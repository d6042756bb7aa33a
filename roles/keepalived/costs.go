package keepalived

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/change/cost"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
)

// CostRules declares to the engine what a change of each key costs.
func (r *Role) CostRules() []costrule.Rule {
	return []costrule.Rule{
		{Keys: "keepalived.virtual_*", Kind: runner.CostClients, Measure: r.measureAddresses},
		cost.Clients("keepalived.interface", nil, "may move the virtual IPs, which ends their sessions"),
	}
}

// electionTime is how long no balancer holds the addresses after a new router ID has reset them all to BACKUP.
const electionTime = 3 * time.Second

var addressLine = regexp.MustCompile(`(?m)^ +([0-9a-f.:]+)(?:/\d+)? dev `)

func (r *Role) measureAddresses(ctx context.Context, e *costrule.Estimate) error {
	text, err := e.ReadOwnFile(ctx, virtual.Keepalived().Config)
	if err != nil {
		return err
	}
	var present []netip.Addr
	for _, found := range addressLine.FindAllStringSubmatch(text, -1) {
		if address, err := netip.ParseAddr(found[1]); err == nil {
			present = append(present, address)
		}
	}
	e.AddRemovedVirtualIPs(ctx, "keepalived.virtual_ips", present)
	if text != "" && !strings.Contains(text, fmt.Sprintf("virtual_router_id %d\n", r.routerID())) {
		e.Add(costrule.Item{
			Key: e.ChooseKey("", "keepalived.virtual_ips"), Outage: electionTime,
			Text: "the new router ID takes all virtual IPs down for about 3 s",
		})
	}
	return nil
}
