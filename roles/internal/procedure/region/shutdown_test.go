package region

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

func TestEndOfTheSourceMustBeProven(t *testing.T) {
	for checkpoint, want := range map[string][]string{
		"0/3000028": nil,
		"":          {"-e checkpoint=LOCATION"},
		"0/30000A0": {"has not received all WAL"}, // the standby has everything but the checkpoint
		"0/4000028": {"has not received all WAL"},
		"0/2000028": {"the standby is ahead", "has not stopped cleanly", "read the location again"},
	} {
		a := newAdopter(t)
		a.given["checkpoint"] = checkpoint
		_, err := a.runStep(t, (*job).refuseUnproven)
		wantRefusal(t, err, "is still running", "`systemctl stop postgresql@17-main`",
			"`LC_ALL=C "+serverBin+"/pg_controldata DATA`", `"shut down"`)
		a.running = false
		_, err = a.runStep(t, (*job).refuseUnproven)
		wantRefusal(t, err, want...)
	}
}

func TestLastRecordMustBeAShutdownCheckpoint(t *testing.T) {
	const shutdown, commit = "rmgr: XLOG desc: CHECKPOINT_SHUTDOWN redo 0/3000028\n", "rmgr: Transaction desc: COMMIT\n"
	for name, c := range map[string]struct {
		records          string
		streams, running bool
		proven           bool
	}{
		"a clean stop":           {records: commit + shutdown, proven: true},
		"writes after a restart": {records: shutdown + commit},
		"it still streams":       {records: shutdown, streams: true},
		"it has started again":   {records: shutdown, running: true},
	} {
		a := newAdopter(t)
		a.running, a.replay.Streams = c.running, c.streams
		a.Answer(func(dump modules.Command) (string, error) {
			if !slices.Contains(dump.Argv, "--start=0/3000000") { // the segment before was switched, and has no pages
				return "", fake.Exit(1, "could not find a valid record")
			}
			return c.records, nil
		}, serverBin+"/pg_waldump")
		_, err := a.runStep(t, func(j *job, ctx context.Context) error {
			timeout := time.Minute
			if !c.proven {
				timeout = 2 * fastPoll
			}
			ctx, stop := context.WithTimeout(ctx, timeout)
			defer stop()
			return j.awaitForeignShutdown(ctx, a.Host)
		})
		if (err == nil) != c.proven {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestCheckpointIsAWALLocation(t *testing.T) {
	for value, valid := range map[string]bool{"0/13000028": true, "a/B": true, "13000028": false, "0/1 x": false} {
		_, err := newAdopter(t).runStep(t, func(j *job, _ context.Context) error { return validCheckpoint(j.View, value) })
		if (err == nil) != valid {
			t.Fatalf("%s: %v", value, err)
		}
		if !valid && !strings.Contains(err.Error(), "not a WAL location") {
			t.Errorf("%s: %v", value, err)
		}
	}
}
