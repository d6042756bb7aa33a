package cloud

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// Apart routes the traffic between two sets of lab hosts through a router, which delays each packet by half of
// roundTrip. The router needs /dev/net/tun, and its FORWARD chain can partition the two sets. A host loses these routes
// when it reboots.
func Apart(ctx context.Context, router *lab.Host, roundTrip time.Duration, one, other []*lab.Host) error {
	if err := installFront(ctx, router); err != nil {
		return err
	}
	script := tunRoutingScript + "systemd-run --quiet --unit=front --nice=-10 /usr/local/bin/front -metadata " +
		"127.0.0.1:80 " +
		"-api 127.0.0.1:4566 -tun far -delay " + (roundTrip / 2).String()
	if _, err := router.Exec(ctx, "sh", "-ec", script); err != nil {
		return err
	}
	for _, h := range slices.Concat(one, other) {
		far, routes := other, ""
		if slices.Contains(other, h) {
			far = one
		}
		for _, to := range far {
			routes += fmt.Sprintf("ip route add %s/32 via %s\n", to.Address, router.Address)
		}
		if _, err := h.Exec(ctx, "sh", "-ec", routes); err != nil {
			return err
		}
	}
	return nil
}
