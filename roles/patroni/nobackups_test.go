package patroni_test

import (
	"errors"
	"testing"

	"github.com/pgrun/pgrun/internal/guard/override"
)

func TestAClusterHasBackupsOrSaysThatItWantsNone(t *testing.T) {
	for name, c := range map[string]struct {
		cluster, postgres       string
		isUnattended, isRefused bool
	}{
		"no word":           {cluster: "require_backups: true", isRefused: true},
		"none is wanted":    {cluster: "require_backups: false"},
		"its own archiver":  {cluster: "require_backups: true", postgres: "parameters: {archive_command: x}"},
		"a host on its own": {cluster: "require_backups: true", isUnattended: true},
	} {
		m, in := newMachine(t, "db1"), threeMembers(map[string]string{"cluster": c.cluster, "postgres": c.postgres})
		apply(t, in, "db1", m, false)
		in.Unattended = c.isUnattended
		target, _ := in.Target(t, "db1", "patroni", m, false)
		err := in.Action(t, "db1", "patroni", "check").Do(t.Context(), target)
		if _, isChoice := errors.AsType[override.Choice](err); isChoice != c.isRefused || !isChoice && err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
