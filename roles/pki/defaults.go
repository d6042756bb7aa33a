package pki

import (
	"context"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/guard/foreign"
	"github.com/pgrun/pgrun/internal/guard/groups"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// inherited is what a running cluster keeps while the inventory omits the keys members and required.
type inherited struct{ hasPlainMembers, admitsPlainClients bool }

func isTrue(key *bool) bool { return key != nil && *key }

// formatKey tells an omitted key from both values, since it may stand for either.
func formatKey(key *bool) string {
	if key == nil {
		return "omitted"
	}
	return strconv.FormatBool(*key)
}

// WithFormerDefaults implements platform.Inheritor.
func (r *Role) WithFormerDefaults() runner.Role {
	if r.Members != nil || !r.Between() {
		return nil
	}
	former := *r
	former.inherited.hasPlainMembers = true
	return &former
}

// Inherit implements platform.Inheritor.
func (r *Role) Inherit(ctx context.Context, h modules.Reader, v *runner.View) (runner.Role, bool) {
	if !r.On() || r.Members != nil && r.Required != nil || !groups.RunsService(v.Host) {
		return r, false
	}
	own, dir := *r, FolderOf(v)
	transport, hasCA := foreign.ReadTransport(ctx, h, v.Host), exists(ctx, h, dir.Authority())
	hasRecord := exists(ctx, h, dir.requiredRecord())
	if r.Members == nil && !exists(ctx, h, dir.Certificate(pgrunPurpose)) {
		// A backup host shows no transport, and must not wait for members that may be down.
		own.inherited.hasPlainMembers = transport == foreign.NoTransport && hasCA && !hasRecord ||
			hasPlainMembers(ctx, h, v)
	}
	isBuilt := transport != foreign.NoTransport || hasCA || own.inherited.hasPlainMembers
	own.inherited.admitsPlainClients = isBuilt && !hasRecord
	return &own, own.inherited.hasPlainMembers
}

func (f Folder) requiredRecord() string { return string(f) + "/tls-required" }

// recordRequired notes that this host requires TLS, before anything else shows that it has been built.
func (r *Role) recordRequired(ctx context.Context, t *runner.Target) error {
	dir := FolderOf(t.View)
	switch {
	case !groups.RunsService(t.Host):
		return nil
	case r.RequiresTLS():
		return t.Ensure(ctx, modules.Directory{Path: string(dir), Attributes: modules.Root(0o755)},
			modules.File{Path: dir.requiredRecord(), Attributes: modules.Root(0o644), IsMarker: true,
				Content: "Written by pgrun: clients must use TLS.\n"})
	case exists(ctx, t, dir.requiredRecord()):
		return t.Ensure(ctx, modules.File{Path: dir.requiredRecord(), Absent: true, IsMarker: true})
	}
	return nil
}

const (
	openEtcd = "anybody who reaches etcd can choose the leader, and run programs on the database hosts"
	caLines  = "`pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, members: true, required: true}`"
)

// hasOpenChoice reports whether the host would run without TLS, although the inventory does not decline it.
func (r *Role) hasOpenChoice() bool {
	return r.Members == nil && !r.Between() || r.Required == nil && !r.RequiresTLS()
}

// refuseUnmadeChoices refuses to go on without TLS unless the inventory says so. It spares an instance that configures
// itself in a running cluster, since it may be replacing a lost member.
func (r *Role) refuseUnmadeChoices(ctx context.Context, t *runner.Target) error {
	if !t.Host.In("postgres") && !t.Host.In("etcd") || t.Unattended && r.joinsRunningCluster(ctx, t.Observer) {
		return nil
	}
	if !r.On() {
		return r.refuseWithoutCA(t.View)
	}
	refusal := runner.Refusing("the inventory must say whether the cluster %s requires TLS", t.Cluster)
	var risks []string
	if step := r.adviseMembers(t.View); step != "" {
		risks = append(risks, "without pki.members, "+openEtcd)
		refusal = refusal.Next("%s", step).Next("or, to leave etcd open, set `pki: {members: false}`")
	}
	if r.Required == nil && !r.RequiresTLS() {
		risks = append(risks, "without pki.required, queries and results may cross the network unencrypted")
		refusal = refusal.
			Next("to admit only clients with TLS, set `pki: {required: true}`; --check counts those that use none").
			Next("or, to admit both kinds, set `pki: {required: false}`")
	}
	if len(risks) == 0 {
		return nil
	}
	return override.Choice{Refusal: refusal.Because("%s", strings.Join(risks, "; "))}
}

func (r *Role) joinsRunningCluster(ctx context.Context, o *runner.Observer) bool {
	if r.inherited != (inherited{}) || foreign.ReadTransport(ctx, o, o.Host) != foreign.NoTransport {
		return true
	}
	return !r.Between() && isEtcdOpen(ctx, o, o.View)
}

func (r *Role) refuseWithoutCA(v *runner.View) error {
	if !r.hasOpenChoice() {
		return nil
	}
	return override.Choice{Refusal: runner.Refusing("the cluster %s has no CA, and so no TLS", v.Cluster).
		Because(openEtcd).
		Next("run `pgrun init --ca`, and add " + caLines + " to the variables of all its hosts").
		Next("or, to run without TLS, add `pki: {members: false, required: false}`")}
}

// adviseMembers returns how the members get TLS, or "" if they have it or the inventory has chosen.
func (r *Role) adviseMembers(v *runner.View) string {
	const set = "set `pki: {members: true}`"
	if r.Members != nil {
		return ""
	}
	switch others := listUnlike(v, false); {
	case !r.Own():
		return "give the cluster a root CA of its own (docs/certificates.md), and " + set
	case len(others) > 0:
		return "put the pki section in a group that also contains " + others[0].Name + ", and " + set
	case !r.Between():
		return "to move the members to TLS while clients write, " + set
	}
	return ""
}

// findOpenEtcd reports an open etcd that the inventory has not asked for.
func (r *Role) findOpenEtcd(v *runner.View) []runner.Finding {
	if r.Members != nil || r.Between() || !v.Host.In("etcd") {
		return nil
	}
	f := runner.Finding{Code: fault.MembersWithoutTLS, Layer: runner.LayerOther, Kind: runner.FaultCause}
	return []runner.Finding{f.Cure("the members have no TLS between them: "+openEtcd,
		advice.Say("set pki.members to true, or to false to accept that; then ").Run("site.yml"))}
}
