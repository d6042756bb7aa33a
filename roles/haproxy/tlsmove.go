package haproxy

// This file has HAProxy's part in a move to TLS, which package pki describes.

import (
	"context"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/guard/plaintext"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// bridge carries the health checks of one member, whichever transport its REST API has. A check itself has only one.
type bridge struct {
	Name, Address, Verify string
	Socket                string // within HAProxy's root directory
	Connections           int
}

// bridgeConnections is more than the checks that a member has.
const bridgeConnections = 20

func (p *templateData) addBridges(v *runner.View) {
	for i, member := range v.Group("postgres") {
		api := rest.Of(member).Address
		b := bridge{Name: member.Name, Address: api.Host.String(), Verify: verifyOptions(member.Name),
			Socket: fmt.Sprintf("/rest-%d.sock", i), Connections: bridgeConnections}
		p.Bridges, p.Total = append(p.Bridges, b), p.Total+b.Connections
		p.Servers[i].Check = fmt.Sprintf("check port %d addr unix@%s", api.Port(), b.Socket)
	}
}

func (r *Role) finishTLSAction() runner.Action {
	due := func(ctx context.Context, o *runner.Observer) (string, error) {
		text, _ := o.ReadFile(ctx, configPath, 0) // Apply reports a missing file
		if !strings.Contains(string(text), "\nlisten rest-") || pki.IsMoving(ctx, o, o.View) {
			return "", nil
		}
		return "its checks still accept members without TLS", nil
	}
	finish := func(ctx context.Context, t *runner.Target) error {
		t.Plan(0, "HAProxy is reloaded for the move to TLS, and closes the older sessions after %s", r.HardStopAfter)
		return r.Apply(ctx, t)
	}
	return runner.Action{Name: plaintext.FinishAction, Wanted: pki.WantsMove, OneByOne: true, Due: due, Do: finish}
}
