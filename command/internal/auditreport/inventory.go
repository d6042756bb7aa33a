package auditreport

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/runner"
)

// NewHost returns a host with its waivers, and the result of the check of its secrets.
func NewHost(inv *inventory.Inventory, registry runner.Registry, peer runner.Peer) *Host {
	h, own := &Host{Peer: peer}, inv.Host(peer.Name)
	problems := &config.Problems{} // those of the run do not say which hosts they concern
	inv.Connection(own, problems)
	for _, entry := range registry {
		section := entry.New()
		config.Decode(inv.Files, own.Section(entry.Name), section, entry.Name, problems)
		if c, ok := section.(*cluster.Role); ok {
			h.Waivers = c.AuditWaivers
		}
	}
	for _, w := range problems.Warnings() {
		if w.IsPlainSecret() {
			h.Results = append(h.Results, describePlainSecret(w))
		}
	}
	if len(h.Results) == 0 {
		h.Results = append(h.Results, audit.JudgeList(plainSecrets, "among the keys of pgrun and of SSH", nil))
	}
	return h
}

const plainSecrets = "plain-secrets"

func describePlainSecret(w config.Problem) audit.Result {
	r := audit.Judge(plainSecrets, false, "%s at %s", w.Path, w.Pos)
	words := strings.FieldsFunc(w.Path, func(c rune) bool { return slices.Contains([]rune(".[]"), c) })
	key := w.Path[strings.LastIndex(w.Path, ".")+1:]
	r.Fix.Inventory = fmt.Sprintf("%s: !file secrets/%s    # at %s", key, strings.Join(words, "-"), w.Pos)
	r.Fix.Advice = "move each value to that file or to a vault, and change it if the inventory was shared"
	return r
}
