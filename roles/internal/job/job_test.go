package job_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/job"
)

var errOutcome = errors.New("the outcome")

// startJob starts work that moves for the given time.
func startJob(t *testing.T, moves time.Duration) (*job.Job, *fake.Host) {
	t.Helper()
	h, began := fake.New(), time.Now()
	h.SetUnit(modules.Unit{Name: "work"})
	j := &job.Job{
		Unit: "work", What: "the work", Advice: advice.Say("run this again"),
		Gauge: func(context.Context, modules.Reader) (gauge.Reading, error) {
			return gauge.Reading{What: "work", Unit: "files", Done: int64(min(time.Since(began), moves).Seconds())}, nil
		},
		Outcome: func(context.Context, modules.Reader, job.End) error { return errOutcome },
	}
	if err := j.Start(t.Context(), h); err != nil {
		t.Fatal(err)
	}
	return j, h
}

func TestMovingWorkIsJoinedAndOutlastsTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, h := startJob(t, time.Hour)
		if err := j.Start(t.Context(), h); err != nil || strings.Count(h.Log(), "job start") != 1 {
			t.Errorf("%v\n%s", err, h.Log())
		}
		time.AfterFunc(time.Hour, func() { _ = job.Stop(t.Context(), h, "work") })
		if err := j.Await(t.Context(), h); !errors.Is(err, errOutcome) {
			t.Error(err)
		}
	})
}

func TestStandstillNamesItsCauseAndLeavesTheUnit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, h := startJob(t, time.Minute)
		for pid, unit := range map[string]string{"6": "network", "7": "work"} {
			h.Put("/proc/"+pid+"/stat", pid+" (cp) T"+strings.Repeat(" 1", 30))
			h.Put("/proc/"+pid+"/cgroup", "0::/system.slice/"+unit+".service\n")
		}
		err := j.Await(t.Context(), h)
		if err == nil || !strings.Contains(err.Error(), "(at 60 files): a signal has stopped process 7 (cp)") {
			t.Error(err)
		}
		if isRunning, _ := j.IsRunning(t.Context(), h); !isRunning {
			t.Error("the unit was stopped")
		}
	})
}
