package pgbouncer_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner/roletest"
)

// withProcesses is a cluster whose balancers have that many processes.
func withProcesses(t *testing.T, n int, more string) roletest.Cluster {
	t.Helper()
	return inFront(t, fmt.Sprintf("{%s, pool_mode: transaction, processes: %d%s}", password, n, more))
}

// newBalancer returns a machine that treats the extra processes as systemd does: a start or restart of the first starts
// its Wants, and leaves running ones alone. A process without a configuration does not start, and none can share a port
// that another holds exclusively.
func newBalancer() *fake.Host {
	h := newMachine("1.24.1-1")
	h.Offer(fake.Package{Name: "postgresql-client-17", Version: "17.6-1"})
	shared := false // by the first
	bring := func(n int, up bool) {
		if up {
			h.PutDir(fmt.Sprint("/run/pgbouncer-process-", n), modules.Attributes{})
			h.SetUnit(modules.Unit{Name: sibling(n), UnitFileState: "static", ActiveState: "active"})
		} else {
			h.Delete(fmt.Sprint("/run/pgbouncer-process-", n))
			h.SetUnit(modules.Unit{Name: sibling(n), UnitFileState: "static"})
		}
	}
	for n := 2; n <= 4; n++ {
		bring(n, false)
		h.OnJob(sibling(n), func(verb string) error {
			if verb != "stop" && !shared {
				return errPortTaken
			}
			bring(n, verb != "stop")
			return nil
		})
	}
	h.OnJob("pgbouncer.service", func(verb string) error {
		if !strings.HasSuffix(verb, "start") {
			return nil
		}
		dropIn := h.Content("/etc/systemd/system/pgbouncer.service.d/pgrun.conf")
		if shared = strings.Contains(dropIn, "process-1.ini"); !shared && countRunning(h) > 1 {
			return errPortTaken
		}
		for n := 2; n <= 4; n++ {
			if !isRunning(h, n) && strings.Contains(dropIn, sibling(n)) &&
				h.Content(fmt.Sprintf("/etc/pgbouncer/process-%d.ini", n)) != "" {
				bring(n, true)
			}
		}
		return nil
	})
	return h
}

var errPortTaken = errors.New("the port is taken")

func sibling(n int) string { return fmt.Sprintf("pgbouncer-process@%d.service", n) }

func isRunning(h *fake.Host, n int) bool {
	_, err := h.Lstat(context.Background(), fmt.Sprint("/run/pgbouncer-process-", n))
	return err == nil
}

// countRunning counts the processes of a balancer.
func countRunning(h *fake.Host) int {
	count := 1
	for n := 2; n <= 4; n++ {
		if isRunning(h, n) {
			count++
		}
	}
	return count
}

// runSite applies the role, and restarts what is due if that is wanted.
func runSite(t *testing.T, c roletest.Cluster, h *fake.Host, restarts bool) (changed int, due string) {
	t.Helper()
	steps, err := c.Apply(t, "lb1", "pgbouncer", h, false)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	restart := c.Action(t, "lb1", "pgbouncer", "restart")
	due, err = restart.Due(t.Context(), c.Observer(t, "lb1", "pgbouncer", h))
	if err != nil {
		t.Fatal(err)
	}
	if restarts {
		target, more := c.Target(t, "lb1", "pgbouncer", h, false)
		if err := restart.Do(t.Context(), target); err != nil {
			t.Fatalf("%v\n%s", err, more)
		}
	}
	return len(steps.Changed()), due
}

func TestSeveralProcesses(t *testing.T) {
	c, h := withProcesses(t, 2, ""), newBalancer()
	if _, due := runSite(t, c, h, false); due != "" || countRunning(h) != 2 {
		t.Errorf("%d run, and a restart is due because of %q", countRunning(h), due)
	}
	// The host may restart in the middle of a run.
	if _, after, _ := strings.Cut(h.Log(), "write /etc/systemd/system/pgbouncer.service.d/pgrun.conf"); after == "" || strings.Contains(after, "write /etc/pgbouncer/process-") {
		t.Errorf("the first process would not find its configuration:\n%s", h.Log())
	}
	var text strings.Builder
	for _, name := range []string{"/etc/systemd/system/pgbouncer.service.d/pgrun.conf", "/etc/systemd/system/pgbouncer-process@.service", "/etc/pgbouncer/process-1.ini", "/etc/pgbouncer/process-2.ini"} {
		fmt.Fprintf(&text, "=== %s\n%s", name, h.Content(name))
	}
	roletest.Golden(t, "processes", text.String())
	if changed, due := runSite(t, c, h, false); changed > 0 || due != "" {
		t.Errorf("the second run: %d steps, due because of %q", changed, due)
	}
}

// Until the restart, the running processes stay, and none gets more connections. Afterwards nothing is left of the
// surplus ones. Together, the processes on both balancers leave the server 22 of its 200 connections.
func TestAnotherNumberOfProcesses(t *testing.T) {
	for _, x := range []struct {
		from, to int
		more     string
	}{{1, 3, ""}, {3, 4, ", pool_size: 20"}, {4, 2, ""}, {4, 1, ""}, {3, 1, ", pool_size: 20"}} {
		c := withProcesses(t, 1, x.more)
		with := func(n int) roletest.Cluster {
			for _, host := range c.Hosts {
				host.Sections["pgbouncer"] = fmt.Sprintf("{%s, pool_mode: transaction, processes: %d%s}", password, n, x.more)
			}
			return c
		}
		h := newBalancer()
		runSite(t, with(x.from), h, false)
		before := poolSizeOf(t, h, x.from)
		h.ClearLog()
		if steps, err := with(x.to).Apply(t, "lb1", "pgbouncer", h, true); err != nil || h.Log() != "" || strings.Contains(strings.Join(steps.Changed(), " "), "service pgbouncer-process") {
			t.Errorf("%+v, check: %v\n%s\n%s", x, err, steps, h.Log())
		}
		for range 2 {
			if _, due := runSite(t, with(x.to), h, false); due == "" || countRunning(h) != x.from ||
				poolSizeOf(t, h, x.from) > before || strings.Contains(h.Log(), "job restart") {
				t.Errorf("%+v: %d run, due because of %q, with %d connections instead of %d", x, countRunning(h), due,
					poolSizeOf(t, h, x.from), before)
			}
		}
		runSite(t, with(x.to), h, true)
		if _, after, _ := strings.Cut(h.Log(), "job restart"); strings.Contains(after, "job reload pgbouncer.service") != (x.to > 1 && x.to < x.from) {
			t.Errorf("%+v: who reads the new number of connections?\n%s", x, after)
		}
		changed, due := runSite(t, with(x.to), h, false)
		left := strings.Join(append(h.Tree("/etc/pgbouncer"), h.Tree("/etc/systemd/system")...), " ")
		if changed > 0 || due != "" || countRunning(h) != x.to ||
			strings.Contains(left, fmt.Sprintf("process-%d.ini", x.to+1)) || strings.Contains(left, "process") != (x.to > 1) {
			t.Errorf("%+v: %d run, %d steps, due because of %q, and there is %s", x, countRunning(h), changed, due, left)
		}
		for n, size := range map[int]int{x.from: before, x.to: poolSizeOf(t, h, x.to)} {
			const own, databases, poolers = 8, 2, 2
			if sum := (own + databases*size) * n * poolers; sum > 200-22 || x.more == "" && sum < 200-22-databases*n*poolers {
				t.Errorf("%+v: %d processes have %d connections", x, n, sum)
			}
		}
	}
}

// poolSizeOf is how many connections to the database a each of n processes has.
func poolSizeOf(t *testing.T, h *fake.Host, n int) int {
	t.Helper()
	text := h.Content("/etc/pgbouncer/pgbouncer.ini")
	if n > 1 {
		text = h.Content("/etc/pgbouncer/process-1.ini")
	}
	found := regexp.MustCompile(`(?m)^a = .* pool_size=(\d+) max_db_connections=(\d+)$`).FindStringSubmatch(text)
	if found == nil || found[1] != found[2] {
		t.Fatalf("no pool in\n%s", text)
	}
	size, err := strconv.Atoi(found[1])
	if err != nil {
		t.Fatal(err)
	}
	return size
}

func TestValidateProcesses(t *testing.T) {
	for _, x := range []struct {
		processes  int
		more, want string
	}{
		{2, "", ""},
		{0, "", "problem: processes: 0 is out of range: use a value from 1 to 32"},
		{33, "", "problem: processes: 33 is out of range"},
		{12, "", "problem: processes: 12 processes are too many, since every process needs a connection to each of 2 " +
			"databases"},
		{4, ", pool_size: 3", "problem: processes: 4 processes are too many, since every process needs a connection"},
		{4, ", pool_size: 4", ""},
	} {
		got := strings.Join(withProcesses(t, x.processes, x.more).Validate(t, "lb1", "pgbouncer").Lines(), "\n")
		if x.want == "" && got != "" || !strings.HasPrefix(got, x.want) {
			t.Errorf("%+v: %q", x, got)
		}
	}
}

// The host's claims list all processes. On a database host, every running process must reconnect when the server's role
// changes, even a surplus one.
func TestClaimsOfProcesses(t *testing.T) {
	view, _ := newInventory("processes: 2", "").View(t, "db1", "pgbouncer")
	var units, commands []string
	for _, c := range view.Host.Claims {
		units, commands = append(units, c.Units...), append(commands, c.RoleChange...)
	}
	if !slices.Contains(units, "pgbouncer.service") || !slices.Contains(units, sibling(2)) || len(commands) != 1 ||
		!strings.HasPrefix(commands[0], "for sockets in /run/pgbouncer*; do ") ||
		!strings.Contains(commands[0], "pooler-reconnect $sockets 6432") {
		t.Errorf("%q, %q", units, commands)
	}
}

// PgBouncer's output would appear in Patroni's log, among the lines of pg_rewind.
func TestRoleChangeIsSilent(t *testing.T) {
	for _, section := range []string{"", "processes: 2"} {
		view, _ := newInventory(section, "").View(t, "db1", "pgbouncer")
		for _, c := range view.Host.Claims {
			for _, command := range c.RoleChange {
				if !strings.HasSuffix(command, " >/dev/null 2>&1") {
					t.Errorf("%q: %s", section, command)
				}
			}
		}
	}
}
