package majorupgrade

import (
	"path"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
)

func TestOnlyLostSlotsAreDroppedAndNoneAfterAFailure(t *testing.T) {
	// Each run ends at the first command that has the key among its arguments.
	for failsAt, want := range map[string]string{"/new.upgrade": "", "pg_controldata": "", "pg_ctl": "cdc"} {
		var dropped []string
		h := fake.New()
		h.AddUser("postgres", 100, "/var/lib/postgresql", "/bin/sh")
		h.Put("/old"+controlFile, "")
		h.Answer(func(c modules.Command) (string, error) {
			line := strings.Join(c.Argv, " ")
			if strings.Contains(line, failsAt) {
				return "", fake.Exit(1, "broken")
			}
			if strings.HasPrefix(line, "rm -rf --one-file-system -- /old/pg_replslot/") {
				dropped = append(dropped, path.Base(line))
			}
			return "Database system identifier: 7\nDatabase cluster state: shut down\nLatest checkpoint location: 0/28\n", nil
		})
		rehearsed := &source{census: &census.Census{Slots: []census.Slot{{Name: "cdc"}, {Name: "kept"}}}}
		j := &job{
			upgrade: Upgrade{LoseSlots: []string{"cdc"}, Run: &Run{rehearsed: rehearsed}},
			plan:    &upgradestate.Plan{From: 17, To: 18, OldSystem: "7", Checkpoint: "0/28"},
		}
		j.old.Data, j.new.Data = "/old", "/new"
		if err := j.convertLeader(t.Context(), h); err == nil {
			t.Fatalf("the failure at %s was ignored", failsAt)
		}
		if got := strings.Join(dropped, " "); got != want {
			t.Errorf("with a failure at %s, the dropped slots are %q, want %q", failsAt, got, want)
		}
	}
}
