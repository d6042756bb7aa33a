package restore

import (
	"errors"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
)

// The restored data is deleted only when no server runs with it.
func TestDiscardKeepsTheDataOfARunningServer(t *testing.T) {
	for name, x := range map[string]struct {
		stopFails, otherServer, kept bool
	}{
		"the server stops":             {},
		"the server does not stop":     {stopFails: true, kept: true},
		"a server outside of the unit": {otherServer: true, kept: true},
	} {
		d := twoClusters(t)
		d.SetUnit(modules.Unit{Name: restorekit.RecoveryUnit + ".service", LoadState: "loaded", ActiveState: "active"})
		if x.stopFails {
			d.OnJob(restorekit.RecoveryUnit+".service", func(string) error { return errors.New("the job timed out") })
		}
		if x.otherServer {
			d.Put(pgdata+restorekit.RestoredSuffix+"/postmaster.pid", "4711\n")
			d.Put("/proc/4711/comm", "postgres\n")
		}
		change, err := d.j.discardStep().Check(t.Context(), d)
		if err != nil {
			t.Fatal(err)
		}
		if err := change.Apply(t.Context(), d); (err != nil) != x.kept {
			t.Errorf("%s: %v", name, err)
		}
		for _, file := range []string{pgdata + restorekit.RestoredSuffix + "/whose", "/ts/both" + restorekit.RestoredSuffix +
			"/PG_17"} {
			if kept := d.Content(file) != ""; kept != x.kept {
				t.Errorf("%s: %s is kept: %t", name, file, kept)
			}
		}
	}
}
