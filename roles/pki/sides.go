package pki

import (
	"context"
	"strings"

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
	if t.Partner().Name == "" || !t.Host.In("postgres") && !t.Host.In(runner.Backups) {
		return nil
	}
	return t.Ensure(ctx, r.Trust(t.View, t.Partner().Authority)...)
}
