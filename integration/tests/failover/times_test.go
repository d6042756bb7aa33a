//go:build integration

package failover

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const runs = 5

// timedFault returns what ends it.
type timedFault struct {
	name   string
	budget time.Duration
	inject func(t *testing.T, s scene, replica *lab.Host) (heal func())
}

// TestFailoverTimes measures how long a client of the balancer cannot write after each fault of the leader.
func TestFailoverTimes(t *testing.T) {
	c := &cluster{Cluster: harness.StartLab(t, lab.Config{Name: "failover-times", Ready: true})}
	for _, preset := range []struct {
		rto  string
		lost time.Duration
	}{{"fast", harness.LostFast}, {"norm", harness.LostNormEarly}} {
		c.Site(t, "-i", c.Overlay(t, "patroni: {rto: "+preset.rto+"}")).Want(t, 0)
		for _, f := range []timedFault{
			{"host killed", preset.lost, killLeaderHost},
			{"host frozen", preset.lost, freezeLeaderHost},
			{"host cut off", preset.lost, func(t *testing.T, s scene, _ *lab.Host) func() {
				filter(t, s.leader, "OUTPUT", "!", "-o", "lo", "-j", "DROP")
				return filter(t, s.leader, "INPUT", "!", "-i", "lo", "-j", "DROP")
			}},
		} {
			t.Run(preset.rto+", "+f.name, func(t *testing.T) { c.measureGaps(t, f) })
		}
	}
	for _, f := range []timedFault{
		{"PostgreSQL killed", harness.CrashGap, killPostmaster},
		{"Patroni killed", harness.UndisturbedGap, func(t *testing.T, s scene, _ *lab.Host) func() {
			killPatroni(t, s)
			harness.Exec(t, s.leader, "systemctl", "reset-failed", "patroni") // or the pause before a restart grows
			return func() {}
		}},
	} {
		t.Run(f.name, func(t *testing.T) { c.measureGaps(t, f) })
	}
	t.Run("idle", c.measureIdleCPU)
}

// TestHungDiskTimes is TestFailoverTimes for a disk that hangs.
func TestHungDiskTimes(t *testing.T) {
	c := startWithLoopDevice(t, "hung-disk")
	var gaps []time.Duration
	for round := range runs {
		c.moveLeaderToLoopDevice(t)
		w := c.StartWriting(t, fmt.Sprint("hung_", round))
		s := scene{writers: c.prepareWriters(t).start(t), began: time.Now()}
		s.leader, s.replicas = c.settle(t)
		hangDisk(t, s)
		s.wantNoLoss(t)
		w.Finish(t, "disk hangs", harness.HangGap)
		gaps = append(gaps, w.Ledger.Longest().Length())
	}
	checkMedian(t, "disk hangs", gaps, harness.HangGap)
}

func (c *cluster) measureGaps(t *testing.T, f timedFault) {
	var gaps []time.Duration
	for range runs {
		s := scene{writers: &writers{cluster: c}}
		s.leader, s.replicas = c.settle(t)
		c.tables++
		w := c.StartWriting(t, fmt.Sprint("timed_", c.tables))
		awaitEtcdLeaderElsewhere(t, s)
		hold(t, 1500*time.Millisecond) // the watches of new voters connect
		heal := f.inject(t, s, nil)
		hold(t, 500*time.Millisecond) // a row may have been under way
		w.AwaitWrites(t, 3*f.budget)
		hold(t, time.Second)
		w.Finish(t, f.name, f.budget)
		gaps = append(gaps, w.Ledger.Longest().Length())
		heal()
	}
	checkMedian(t, t.Name(), gaps, f.budget)
}

func checkMedian(t *testing.T, what string, gaps []time.Duration, budget time.Duration) {
	t.Helper()
	t.Logf("measured: %s: median %.2f s of %v (budget %s)", what, harness.Median(gaps).Seconds(), gaps, budget)
	harness.CheckBudget(t, what, harness.Median(gaps), budget)
}

// measureIdleCPU adds up the CPU time of all processes on each member, and of those that have ended.
func (c *cluster) measureIdleCPU(t *testing.T) {
	const period, tick = 20 * time.Second, 10 * time.Millisecond
	const watch = "/proc/$(systemctl show --value --property MainPID pgrun-watch)"
	read := func(h *lab.Host, processes string) time.Duration {
		ticks, err := strconv.Atoi(shell(t, h,
			"cat "+processes+`/stat 2>/dev/null | sed 's/.*) //' | awk '{n += $12 + $13 + $14 + $15} END {print n}'`))
		harness.Must(t, err)
		return time.Duration(ticks) * tick
	}
	c.settle(t)
	all, own := map[string]time.Duration{}, map[string]time.Duration{}
	for _, h := range c.Databases() {
		all[h.Name], own[h.Name] = read(h, "/proc/[0-9]*"), read(h, watch)
	}
	hold(t, period)
	for _, h := range c.Databases() {
		used, byWatch := read(h, "/proc/[0-9]*")-all[h.Name], read(h, watch)-own[h.Name]
		kilobytes, err := strconv.Atoi(strings.Fields(shell(t, h, "grep RssAnon "+watch+"/status"))[1])
		harness.Must(t, err)
		t.Logf("measured: idle %s: %.1f %% of a core; the watch %.1f %% and %d MB of its own", h.Name,
			100*used.Seconds()/period.Seconds(), 100*byWatch.Seconds()/period.Seconds(), kilobytes>>10)
		harness.CheckBudget(t, "CPU of idle "+h.Name, used, period/10)
		harness.CheckBudget(t, "CPU of the watch on "+h.Name, byWatch, period/100)
		if kilobytes > 30<<10 {
			t.Errorf("the watch on %s has %d kB, more than 30 MB", h.Name, kilobytes)
		}
	}
}
