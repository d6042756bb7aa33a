package archive

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

func TestOnlyALeaderSwitchesWAL(t *testing.T) {
	// The server is in recovery for the first two tries.
	const script = "#!/bin/sh\necho \"$@\" >>\"$0.calls\"\n[ $(grep -c pg_switch_wal <\"$0.calls\") -ge 3 ]\n"
	const call = "-XAtw -d dbname='postgres' -h /run/postgresql -p 5433 -c "
	for role, tries := range map[string]int{"primary": 3, "master": 3, "replica": 0, "standby_leader": 0, "": 0} {
		psql := filepath.Join(t.TempDir(), "psql")
		if err := os.WriteFile(psql, []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
		code, err := SwitchWAL().Run(t.Context(), []string{role, psql, "/run/postgresql", "5433"}, helper.Stdio{})
		if err != nil {
			t.Fatal(err)
		}
		calls, _ := os.ReadFile(psql + ".calls")
		want := strings.Repeat(call+wakeStartup+"\n", min(tries, 1)) + strings.Repeat(call+switchSegment+"\n", tries)
		if (code == 0) != (tries > 0) || string(calls) != want {
			t.Errorf("%q: exit %d after %q", role, code, calls)
		}
	}
}

func TestSwitchWaitsWhileThePromotionReplays(t *testing.T) {
	for moves, want := range map[time.Duration]bool{5 * time.Hour: true, time.Minute: false} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := switchOncePromoted(t.Context(), func(sql string) ([]byte, error) {
				if sql != readReplayed && time.Since(began) < 4*time.Hour {
					return nil, errors.New("recovery is in progress")
				}
				return []byte(min(time.Since(began), moves).String()), nil
			})
			if (err == nil) != want {
				t.Errorf("replay moves for %s: %v", moves, err)
			}
		})
	}
}
