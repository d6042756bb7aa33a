package patroni

import (
	"fmt"
	"io"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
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

func TestAFrozenBackupHostIsFoundWithoutWaitingWAL(t *testing.T) {
	port := runner.Port{Number: 8432, Unit: "pgbackrest.service", Groups: []string{"postgres"}}
	peers := []runner.Peer{
		{Name: "db1", Groups: []string{"postgres"}, Claims: []runner.Claims{{Archive: &runner.Archive{}}}},
		{Name: "backup1", Groups: []string{runner.Backups}, Address: netip.MustParseAddr("10.0.0.31"),
			Claims: []runner.Claims{{Role: "pgbackrest", Ports: []runner.Port{port}}}},
	}
	for name, c := range map[string]struct {
		takes    time.Duration
		greeting error
		want     int
	}{
		"quick, so not probed": {0, &neterr.NoAnswerError{}, 0},
		"slow":                 {tailTimeout, io.EOF, 0},
		"frozen":               {tailTimeout, &neterr.NoAnswerError{}, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := fake.New()
			h.Answer(func(modules.Command) (string, error) { return "[]", modules.Pause(t.Context(), c.takes) }, "pgbackrest")
			h.Handle("GET", "http://10.0.0.31:8432", func(modules.Request) (*modules.Response, error) { return nil, c.greeting })
			o := &runner.Observer{View: runner.NewView("orders", peers[0], peers, nil, nil), Reader: h}
			got := serverState{Archived: "00000002.history"}.lostTailFindings(t.Context(), o, rest.Node{})
			if len(got) != c.want || c.want > 0 && got[0].Stops != runner.Restore {
				t.Errorf("%s: %+v", name, got)
			}
		})
	}
}
