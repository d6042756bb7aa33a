package pgbackrest

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// refuseShared refuses a backup host that another cluster has: this one's configuration and
// certificates would end its archive and its backups.
func refuseShared(ctx context.Context, t *runner.Target) error {
	text, err := t.ReadFile(ctx, layoutOf(t.View).trialConfig(), modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	_, known, err := runner.Section[*pki.Role](t.View).Replaced(ctx, t.View, t)
	whose := stanzaOf(string(text))
	switch {
	case err != nil:
		return err
	case whose != t.Cluster:
		whose = "the cluster " + whose
	case known:
		return nil
	default:
		whose = "another cluster named " + whose + ", with another authority (pki)"
	}
	return runner.Refuse("%s has the backups of %s, and this run would stop that cluster's archiving: use another host, or share this one with cluster.guest_of. "+
		"If nothing archives there any more, move %s on %[1]s away and run again", t.Host.Name, whose, layoutOf(t.View).Dir())
}

// refuseUnknownGuests refuses a machine that serves a guest which the inventory lacks. A run would
// close the guest's port, or upgrade pgBackRest without the guest's cluster.
func refuseUnknownGuests(ctx context.Context, t *runner.Target) error {
	if !t.Host.In(group) || t.Host.Guest() {
		return nil
	}
	names, err := t.ReadDir(ctx, "/etc")
	if err != nil {
		return err
	}
	for _, name := range names {
		cluster, guests := strings.CutPrefix(name, "pgbackrest-")
		guest := layout{repo.Client{Suffix: "-" + cluster}}
		if !guests || slices.ContainsFunc(t.Host.Ports(), func(p runner.Port) bool { return p.Unit == guest.unit() }) {
			continue
		}
		if ours, _ := modules.Lookup(ctx, t, guest.trialConfig()); ours == nil { // another program's file or folder
			continue
		}
		unit, err := t.Unit(ctx, guest.unit())
		if err != nil {
			return err
		}
		if unit.Running() {
			return runner.Refuse("%s also keeps the backups of the cluster %s, and the inventory has no such guest, so this run could end its archive: add that cluster to the inventory. "+
				"If it no longer archives there, run `systemctl disable --now %s` on %[1]s", t.Host.Name, cluster, guest.unit())
		}
	}
	return nil
}

// stanzaOf returns the name of the last section in a configuration, which is the cluster's.
func stanzaOf(text string) string {
	name, _, _ := strings.Cut(text[strings.LastIndex(text, "\n[")+1:], "]")
	return strings.TrimPrefix(name, "[")
}
