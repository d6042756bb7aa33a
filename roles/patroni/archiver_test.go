package patroni

import (
	"fmt"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

func TestOnlyAMissingStanzaLetsTheArchiverSleep(t *testing.T) {
	const ok, missing, noBackup, noData, unreadable = 0, 1, 2, 3, 99 // pgBackRest's codes for a repository
	for code, want := range map[int]bool{ok: false, missing: true, noBackup: false, noData: true, unreadable: false} {
		h, host := fake.New(), runner.Peer{Name: "db1"}
		h.Answer(func(modules.Command) (string, error) {
			return fmt.Sprintf(`[{"name":"orders","repo":[{"key":1,"status":{"code":%d}}]}]`, code), nil
		}, "pgbackrest")
		o := &runner.Observer{View: runner.NewView("orders", host, []runner.Peer{host}, nil, nil), Reader: h}
		if got := awaitsStanza(t.Context(), o); got != want {
			t.Errorf("code %d: %t", code, got)
		}
	}
}
