package cluster

import (
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/runner"
)

// IsHardened reports whether cluster.hardening is on.
func (r *Role) IsHardened() bool { return strings.EqualFold(r.Hardening, "cis") }

// IsHardened reports whether a host has cluster.hardening on. Publish and Claims cannot call it.
func IsHardened(host runner.Peer) bool {
	published, _ := runner.Published[Published](host, Name)
	return published.Hardened
}

func (r *Role) validateHardening(v *runner.View) {
	if !slices.Contains([]string{"", "none", "off", "cis"}, strings.ToLower(r.Hardening)) {
		v.Problem("hardening", "%q is neither cis nor none", r.Hardening)
		return
	}
	if !v.Host.In("postgres") && !v.Host.In("poolers") {
		return
	}
	first := v.First("postgres")
	if other, ok := runner.Published[Published](first, Name); ok && other.Hardened != r.IsHardened() {
		v.Problem("hardening", "differs between %s and %s: set it once for all hosts of the cluster",
			v.Host.Name, first.Name)
	}
}

func (r *Role) validateWaivers(v *runner.View) {
	for _, id := range slices.Sorted(maps.Keys(r.AuditWaivers)) {
		type checkIDs struct{}
		switch known := runner.PerCluster(v, checkIDs{}, audit.IDs); {
		case !slices.Contains(known, id):
			v.Problem("audit_waivers."+id, "`pgrun audit` has no check %q%s", id, suggestCheck(id, known))
		case strings.TrimSpace(r.AuditWaivers[id]) == "":
			v.Problem("audit_waivers."+id, "has no reason: write why the finding is accepted")
		}
	}
}

func suggestCheck(id string, known []string) string {
	if last := id[strings.LastIndex(id, " ")+1:]; slices.Contains(known, last) { // "CIS 6.7", as the audit prints it
		return `: write only "` + last + `"`
	}
	// A similar number is a different check.
	if near := spelling.Nearest(id, known); near != "" && !strings.Contains(near, ".") {
		return ` (did you mean "` + near + `"?)`
	}
	return ": `pgrun audit -v` lists all"
}
