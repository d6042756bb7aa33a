package pki

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/guard/plaintext"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Sides returns the path of the CA bundle that covers both a source cluster and its standby. Only replication and the
// WAL archive use the bundle; etcd never trusts the other cluster.
func (f Folder) Sides() string { return f.Certificate("sides") }

// Trust returns the steps that write the CA bundle at Folder.Sides. The bundle contains this cluster's CA and the PEM
// certificates in other.
func (r *Role) Trust(v *runner.View, other string) []modules.Module {
	f := FolderOf(v)
	text := strings.TrimSpace(r.Authority()) + "\n" + strings.TrimSpace(other) + "\n"
	return []modules.Module{
		modules.Directory{Path: string(f), Attributes: modules.Root(0o755)},
		modules.File{Path: f.Sides(), Content: text, Attributes: modules.Root(0o644)},
	}
}

func (r *Role) trustPartner(ctx context.Context, t *runner.Target) error {
	if !keepsPartnerRecord(t.View) {
		return nil
	}
	return t.Ensure(ctx, append(r.Trust(t.View, t.Partner().Authority), partnerRecordStep(t.View))...)
}

func keepsPartnerRecord(v *runner.View) bool {
	return v.Partner().Name != "" && (v.Host.In("postgres") || v.Host.In(runner.Backups))
}

// PartnerTLS returns the files for requests to the REST API of the other cluster of a pair, which may move to TLS at
// another time than this one.
func (f Folder) PartnerTLS() modules.TLS {
	return modules.TLS{Authority: f.Sides(), Plain: plaintext.ForPartner(string(f))}
}

func (f Folder) partnerRecord() string { return plaintext.ForPartner(string(f)).Until }

// partnerRecordStep keeps the record that the other cluster's members have TLS. Once it exists, no response without
// TLS is believed.
func partnerRecordStep(v *runner.View) modules.Module {
	file := modules.File{Path: FolderOf(v).partnerRecord(), Attributes: modules.Root(0o644), IsMarker: true,
		Content: "Written by pgrun: the REST API of the other cluster of this pair uses TLS.\n"}
	members := v.Partner().Group("postgres")
	return modules.Func{Name: file.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		listeners := listListeners(members, "patroni")
		if file.Absent = len(listeners) == 0; file.Absent || exists(ctx, r, file.Path) {
			return file.Check(ctx, r)
		}
		// Where the inventory omits pki.members, only a response shows what the cluster has.
		secure := listSecure(ctx, r, listeners, modules.TLS{Authority: FolderOf(v).Sides()})
		others := slices.DeleteFunc(listeners, func(l listener) bool { return slices.Contains(secure, l) })
		if members[0].Before != nil && len(secure) == 0 || len(listPlain(ctx, r, others)) > 0 {
			return nil, nil
		}
		return file.Check(ctx, r)
	}}
}
