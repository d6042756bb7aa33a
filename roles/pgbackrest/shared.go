package pgbackrest

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/pgrun/pgrun/modules"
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
	return runner.Refuse("%s has the backups of %s, which this run would end: take another host, or share this one by cluster.guest_of. "+
		"If nothing archives there any more, move %s on %[1]s away and run again", t.Host.Name, whose, layoutOf(t.View).Dir())
}

// stanzaOf returns the name of the last section in a configuration, which is the cluster's.
func stanzaOf(text string) string {
	name, _, _ := strings.Cut(text[strings.LastIndex(text, "\n[")+1:], "]")
	return strings.TrimPrefix(name, "[")
}
