package stopstart_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/roles/internal/procedure/stopstart"
	"github.com/pgrun/pgrun/roles/internal/state/downtime"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// occupant is a role with the footprints that the test gives it, and a port for clients.
type occupant struct{ footprints []runner.Footprint }

func (*occupant) Validate(*runner.View) {}

func (*occupant) Apply(context.Context, *runner.Target) error { return nil }

func (*occupant) Claims(*runner.View) runner.Claims {
	return runner.Claims{Doors: []runner.Door{{Port: 5000, Rank: 1}}, Folders: []string{"/srv/store"}}
}

func (o *occupant) Footprints(context.Context, *runner.Observer, runner.Claims) ([]runner.Footprint, error) {
	return o.footprints, nil
}

// host has a store, a proxy, a backup timer with its job, a firewall, and a service that pgrun has not set up.
type host struct {
	*fake.Host
	t         *testing.T
	role      *occupant
	inventory roletest.Cluster
	output    string // the warnings and the plan of the last run
}

func onHost(t *testing.T, test func(t *testing.T, h *host)) {
	synctest.Test(t, func(t *testing.T) {
		store := footprint.Service(runner.StageStore, []string{"store"}, "/etc/store.conf")
		store.Data, store.Kept, store.Note = []string{"/srv/store"}, []string{"/srv/backups"}, "keeps the backups"
		backup := footprint.Timer("backup")
		backup.Jobs = []string{"backup.service"}
		h := &host{Host: fake.New(), t: t, role: &occupant{[]runner.Footprint{
			store, backup, {Units: []string{"proxy"}}, {Stage: runner.StageMachine, Units: []string{"firewall"}},
			footprint.Service(runner.StageService, []string{"foreign"}, "/etc/foreign.conf"),
		}}}
		h.inventory = roletest.Cluster{
			Name: "orders", Hosts: []roletest.Host{{Name: "db1", Address: "10.0.0.1", Groups: []string{"postgres"}}},
			Registry: runner.Registry{
				{Name: "cluster", New: cluster.New},
				{Name: "occupant", Group: "postgres", New: func() runner.Role { return h.role }},
			},
		}
		for _, unit := range []string{"store", "backup.timer", "proxy", "firewall", "foreign"} {
			h.activate(unit)
		}
		for _, file := range []string{store.Proof, "/etc/store.conf", "/etc/foreign.conf", "/srv/store/a", "/srv/backups/a"} {
			h.Put(file, "x")
		}
		h.Answer(func(c modules.Command) (string, error) {
			for _, name := range c.Argv[slices.Index(c.Argv, "--")+1:] {
				h.Delete(name)
			}
			return "", nil
		}, "rm")
		test(t, h)
	})
}

func (h *host) activate(unit string) {
	h.SetUnit(modules.Unit{
		Name: linux.UnitName(unit), LoadState: "loaded", ActiveState: "active", UnitFileState: "enabled",
	})
}

// run runs the actions whose names have a prefix, in order. Each of args is NAME=VALUE, or --check.
func (h *host) run(prefix string, args ...string) (err error) {
	h.inventory.Given = map[string]string{}
	for _, arg := range args {
		name, value, _ := strings.Cut(arg, "=")
		h.inventory.Given[name] = value
	}
	isCheck := slices.Contains(args, "--check")
	target, steps := h.inventory.Target(h.t, "db1", "cluster", h.Host, isCheck)
	h.ClearLog()
	for _, action := range stopstart.Actions() {
		if !strings.HasPrefix(action.Name, prefix) {
			continue
		}
		if err = action.Do(h.t.Context(), target); err != nil {
			break
		}
		if isCheck && strings.HasSuffix(action.Name, "-begin") {
			break
		}
	}
	h.output = fmt.Sprint(steps.Warnings(), steps.Planned(), steps.List())
	return err
}

func (h *host) mustRun(prefix string, args ...string) {
	h.t.Helper()
	if err := h.run(prefix, args...); err != nil {
		h.t.Fatalf("%s: %v", prefix, err)
	}
}

func (h *host) wantRefused(prefix string, parts ...string) {
	h.t.Helper()
	err := h.run(prefix)
	if !runner.IsRefused(err) {
		h.t.Fatalf("%s is not refused: %v", prefix, err)
	}
	h.wantInOrder(err.Error(), parts...)
	if h.Log() != "" {
		h.t.Errorf("%s has changed:\n%s", prefix, h.Log())
	}
}

func (h *host) wantInOrder(text string, parts ...string) {
	h.t.Helper()
	rest := text
	for _, part := range parts {
		var found bool
		if _, rest, found = strings.Cut(rest, part); !found {
			h.t.Fatalf("%q is missing, or too early, in:\n%s", part, text)
		}
	}
}

func (h *host) wantRunning(want string) {
	h.t.Helper()
	var running []string
	for _, name := range []string{"store", "backup.timer", "proxy", "firewall", "foreign"} {
		if unit, _ := h.Unit(h.t.Context(), linux.UnitName(name)); unit.Running() || unit.UnitFileState == "enabled" {
			running = append(running, name)
		}
	}
	if got := strings.Join(running, " "); got != want {
		h.t.Errorf("%q run, want %q", got, want)
	}
}

func (h *host) describeDowntime() string {
	down := downtime.FindDowntime(h.t.Context(), h, "orders")
	if down == nil {
		return "in service"
	}
	return down.Refusal.Error()
}

const allUnits = "store backup.timer proxy firewall foreign"

func TestStopAndStartGoByStages(t *testing.T) {
	onHost(t, func(_ *testing.T, h *host) {
		h.mustRun("stop-", "--check")
		h.wantInOrder(h.output, "stops store.service")
		h.wantRunning(allUnits)
		h.mustRun("stop-begin")
		h.wantInOrder(h.describeDowntime(), "has not finished", "start.yml", "stop.yml")
		h.wantRunning("store proxy firewall foreign")
		h.mustRun("stop-")
		h.wantInOrder(h.Log(), "job stop proxy", "job stop store")
		h.wantRunning("firewall foreign")
		h.wantInOrder(h.describeDowntime(), "was stopped by")

		h.activate("proxy")
		h.wantInOrder(h.describeDowntime(), "somebody has started or enabled proxy.service")
		h.mustRun("stop-")
		h.mustRun("start-", "--check")
		h.wantRunning("firewall foreign")
		h.mustRun("start-begin")
		h.wantInOrder(h.describeDowntime(), "the start of orders has not finished")
		h.wantRunning("store firewall foreign")
		h.mustRun("start-")
		h.wantInOrder(h.Log(), "job start proxy", "job start backup.timer")
		h.wantRunning(allUnits)
		h.wantInOrder(h.describeDowntime(), "in service")
	})
}

func TestStopInterruptsAJobOnlyByForce(t *testing.T) {
	onHost(t, func(_ *testing.T, h *host) {
		h.activate("backup.service")
		h.wantRefused("stop-", "backup.service is running", "-e force=true")
		h.mustRun("stop-", "force=true")
		h.wantInOrder(h.output, "accepted by -e force=true: backup.service is running", "is lost")
	})
}

func TestStartWithoutTheLeaderSaysWhatIsLost(t *testing.T) {
	onHost(t, func(_ *testing.T, h *host) {
		h.Put(downtime.StateDir+"/downtime-orders.json", `{"phase": "stopped", "leader": "db2"}`)
		h.wantRefused("start-", "db2 was the leader", "unlogged tables are emptied", "-e force=true")
		h.mustRun("start-", "force=true")
		h.wantInOrder(h.output, "accepted by -e force=true", "commits that only db2 has are lost")
	})
}

func TestDestroyDeletesOnlyWhatIsTheClusters(t *testing.T) {
	onHost(t, func(t *testing.T, h *host) {
		h.mustRun("destroy-", "--check")
		h.wantInOrder(h.output, "deletes the data /srv/store", "keeps the backups")
		h.wantRunning(allUnits)
		h.mustRun("destroy-begin")
		h.wantRefused("start-", "is being destroyed")
		h.wantRefused("destroy-files", "has started again, so nothing is deleted")
		h.mustRun("destroy-")
		h.wantRunning("foreign")
		for file, stays := range map[string]bool{
			"/srv/store/a": false, "/etc/store.conf": false, "/srv/backups/a": true, "/etc/foreign.conf": true,
		} {
			if stays != (h.Content(file) != "") {
				t.Errorf("%s stays: %t", file, !stays)
			}
		}
		h.wantInOrder(h.describeDowntime(), "in service")
	})
}

func TestNoOverrideDestroysAnUnsafeDirectory(t *testing.T) {
	for dir, want := range map[string]string{"/etc": "not a data directory", "/srv/all": "/srv/all/kept must remain"} {
		onHost(t, func(_ *testing.T, h *host) {
			h.Put("/srv/all/kept/a", "x")
			h.role.footprints = []runner.Footprint{{Data: []string{dir}, Kept: []string{"/srv/all/kept"}}}
			h.wantInOrder(fmt.Sprint(h.run("destroy-", "force=true")), want)
			h.wantRunning(allUnits)
		})
	}
}

func TestDestroyDisconnectsClientsOnlyByForce(t *testing.T) {
	onHost(t, func(_ *testing.T, h *host) {
		h.Put("/proc/net/tcp", "0: 0100000A:1388 0900000A:C001 01\n1: 0100000A:0016 0800000A:C001 01\n")
		h.wantRefused("destroy-", "clients are connected to db1: 10.0.0.9 on port 5000:", "-e force=true")
		h.mustRun("destroy-", "--check")
		h.wantInOrder(h.output, "a real run would be refused now")
		h.mustRun("destroy-", "force=true")
		h.wantInOrder(h.output, "accepted by -e force=true: clients are connected")
	})
}

func TestNoPartOfAPlaybookRunsByTags(t *testing.T) {
	onHost(t, func(_ *testing.T, h *host) {
		h.inventory.Tagged = true
		for _, playbook := range []string{"stop-", "start-", "destroy-"} {
			h.wantRefused(playbook, "cannot run in parts")
		}
	})
}

func TestStopAheadStopsOnlyWhatTheRunWouldStop(t *testing.T) {
	onHost(t, func(t *testing.T, h *host) {
		wantStopped := func(unit string, want bool) {
			t.Helper()
			target, _ := h.inventory.Target(t, "db1", "cluster", h.Host, false)
			if err := downtime.StopAhead(t.Context(), target, unit); err != nil {
				t.Fatal(err)
			}
			if u, err := h.Unit(t.Context(), unit); err != nil || u.Running() == want {
				t.Errorf("%s: %+v, %v", unit, u, err)
			}
		}
		wantStopped("store", false)
		h.mustRun("stop-begin")
		wantStopped("foreign", false)
		wantStopped("store", true)
		h.mustRun("stop-services")
		h.mustRun("start")
		wantStopped("store", false)
	})
}

// The data on such a disk would survive unseen, and come back in a new cluster.
func TestNoOverrideDestroysAHostWhoseDiskIsNotMounted(t *testing.T) {
	onHost(t, func(t *testing.T, h *host) {
		h.SetUnit(modules.Unit{Name: "srv.mount", LoadState: "loaded", ActiveState: "inactive"})
		h.wantRefused("destroy-", "/srv/store is on /srv, which is not mounted")
		if err := h.run("destroy-", "force=true"); !runner.IsRefused(err) {
			t.Errorf("with force: %v", err)
		}
		h.wantRunning(allUnits)
	})
}
