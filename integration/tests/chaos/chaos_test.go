//go:build integration

package chaos

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/pgrun/pgrun/integration/chaos"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

// defaultDuration leaves time for the last round within the 30 minutes of a group.
const defaultDuration = 18 * time.Minute

func TestChaos(t *testing.T) {
	seeds, deadline := chooseSeeds(t)
	c := startCluster(t, true)
	var table strings.Builder
	rows := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(rows, "seed\toperation\tfault\texit\tadvice\twrites\tlongest gap\ttook\tresult")
	defer func() {
		rows.Flush()
		t.Logf("rounds:\n%s", &table)
	}()
	usable := t.Run("the checks can fail", func(t *testing.T) { checkTheChecks(&round{cluster: c, t: t}) })
	for i, seed := range seeds {
		if i > 0 && !deadline.IsZero() && time.Now().After(deadline) {
			break
		}
		if !usable {
			c.stopWatchers()
			c = startCluster(t, false)
		}
		usable = t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r, began := &round{cluster: c, plan: newPlan(seed), t: t}, time.Now()
			defer func() { fmt.Fprintln(rows, r.conclude(began)) }()
			r.play()
		})
	}
}

// chooseSeeds returns the seeds, and the time after which no round begins, if there is one.
func chooseSeeds(t *testing.T) (seeds []uint64, deadline time.Time) {
	for field := range strings.FieldsSeq(strings.ReplaceAll(os.Getenv("PGRUN_CHAOS_SEEDS"), ",", " ")) {
		seed, err := strconv.ParseUint(field, 10, 64)
		if err != nil {
			t.Fatalf("PGRUN_CHAOS_SEEDS: want numbers with commas between them: %v", err)
		}
		seeds = append(seeds, seed)
	}
	rounds := len(seeds)
	if text := os.Getenv("PGRUN_CHAOS_ROUNDS"); text != "" {
		var err error
		if rounds, err = strconv.Atoi(text); err != nil || rounds < 1 {
			t.Fatalf("PGRUN_CHAOS_ROUNDS is %q, want a positive number", text)
		}
	}
	if rounds == 0 {
		rounds, deadline = 100, time.Now().Add(defaultDuration)
	}
	for len(seeds) < rounds {
		seeds = append(seeds, rand.Uint64N(1e9))
	}
	return seeds[:rounds], deadline
}

// conclude returns the round's row of the table. It also runs after a round that found no way out, whose history may
// still show two primaries.
func (r *round) conclude(began time.Time) string {
	var history chaos.History
	if r.clients != nil {
		r.clients.stop()
		history = r.clients.history()
	}
	if err := history.CheckSinglePrimary(); err != nil {
		r.t.Error(err)
	}
	result := "passed"
	if r.t.Failed() {
		result = "FAILED"
		r.t.Logf("seed %d failed. To repeat it: PGRUN_CHAOS_SEEDS=%[1]d make test-all GROUP=chaos AGAIN=1", r.seed)
		r.saveLogs(r.t, began, history)
	}
	row := fmt.Sprintf("%d\t%s\t%s\t%d\t%d\t%d\t%.0f s\t%.0f s\t%s", r.seed, r.operation.name, r.describeFault(),
		r.firstExit, r.advised, len(history.Acknowledged()), history.LongestGap().Seconds(),
		time.Since(began).Seconds(), result)
	r.t.Log("round: " + row)
	return row
}

// checkTheChecks does on real hosts what the checks are to find. The advice of status has to end the pauses.
func checkTheChecks(r *round) {
	r.clients = startClients(r.t, r.cluster)
	r.assignRoles()
	status := r.repeatUntilDone(nil, "status")
	harness.Must(r.t, r.checkAgreement(status, settleTimeout))
	balancer := r.hosts[theBalancer]
	r.run("pause.yml").Want(r.t, 0)
	harness.Exec(r.t, balancer, "systemctl", "kill", "--signal=USR1", "pgbouncer", "pgbouncer-process@2")
	harness.Etcdctl(r.t, r.leader, "put", "/pgrun/reference/turn", "{}")
	harness.Exec(r.t, r.replica, "systemd-run", "--unit=holder", "flock", "/run/pgrun/lock", "sleep", "600")
	wantError(r.t, "paused poolers", r.checkAgreement(status, 2*time.Second), "vip:6432 has not responded")
	err := r.checkLeftovers()
	r.logf("%v", err)
	for _, want := range []string{"Patroni is paused", "maintenance lock", "run lock", "PgBouncer is paused"} {
		wantError(r.t, "leftovers", err, want)
	}
	harness.Exec(r.t, r.replica, "systemctl", "stop", "holder")
	harness.Etcdctl(r.t, r.leader, "del", "/pgrun/reference/turn")
	r.checkOutcome()

	id := r.clients.history().Acknowledged()[0].ID
	harness.AppSQL(r.t, r.leader, fmt.Sprint("DELETE FROM history WHERE id = ", id))
	err = r.checkRows(r.leader)
	r.logf("%v", err)
	wantError(r.t, "a deleted row", err, fmt.Sprintf("lost: 1, from row %d ", id))
}

func wantError(t *testing.T, name string, err error, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("%s: got %v, want %q", name, err, want)
	}
}
