package pgbackrest_test

import (
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/etcdtest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/etcd"
	"github.com/pgrun/pgrun/roles/internal/procedure/attach"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/roles/patroni"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const archivedSystem = "7612345678901234567"

const planKey = "/pgrun/orders/restore"

// restoreFixture returns an inventory with a restore plan in etcd, and its stopped host db1. An empty plan means no
// restore.
func restoreFixture(t *testing.T, plan string) (roletest.Cluster, *etcdtest.Cluster, *fake.Host) {
	t.Helper()
	c, h := newInventory(t, password), newMachine()
	c.Registry = append(c.Registry,
		runner.Registry{{Name: "etcd", Group: "etcd", New: etcd.New, Reads: []string{"pki"}}, {Name: "patroni",
			Group: "postgres", New: patroni.New, Extend: attach.Patroni,
			Reads: []string{"cluster", "pki", "postgres"}}}...)
	c.Hosts[0].Groups = []string{"etcd", "postgres"}
	c.Given = map[string]string{"latest": "true"}
	store := etcdtest.New(api.Member{ID: 1, Name: "db1", PeerURLs: []string{"https://10.0.0.11:2380"}})
	store.Members[0].Up = true
	if plan != "" {
		store.Put(planKey, plan, 0)
	}
	h.Handle("POST", "https://10.0.0.11:2379/v3/*", store.Serve)
	h.SetUnit(modules.Unit{Name: "patroni.service", LoadState: "loaded", ActiveState: "inactive", UnitFileState: "disabled"})
	h.Answer(func(c modules.Command) (string, error) {
		from, to := c.Argv[len(c.Argv)-2], c.Argv[len(c.Argv)-1]
		h.Put(to+"/PG_VERSION", h.Content(from+"/PG_VERSION"))
		h.Delete(from + "/PG_VERSION")
		h.Delete(from)
		return "", nil
	}, "mv")
	h.Answer(func(c modules.Command) (string, error) {
		h.Delete(c.Argv[len(c.Argv)-1] + "/PG_VERSION")
		h.Delete(c.Argv[len(c.Argv)-1])
		return "", nil
	}, "rm")
	h.Say("0/5000060\n", "/usr/libexec/pgrun/pgrun", "__host", "find-stop")
	stubStageUnits(t, h)
	return c, store, h
}

// stubStageUnits runs the program of a copy or replay at once, and then renames its marker as the unit does.
func stubStageUnits(t *testing.T, h *fake.Host) {
	h.Answer(func(c modules.Command) (string, error) {
		at := 1 + slices.IndexFunc(c.Argv[1:], func(arg string) bool { return !strings.HasPrefix(arg, "--") })
		if _, err := h.Exec(t.Context(), modules.Command{Argv: c.Argv[at:], User: "postgres"}); err != nil {
			return "", err
		}
		quoted := strings.Split(strings.Join(c.Argv, " "), `"`)
		h.Put(quoted[3], h.Content(quoted[1]))
		h.Delete(quoted[1])
		return "", nil
	}, "systemd-run", "--no-block")
}

// A run that was interrupted after its copy resumes with that copy. If later WAL is missing, the data would silently
// end at the gap, so a newer backup is copied.
func TestRestoreResumesItsCopy(t *testing.T) {
	const older, newer = "20261220-010003F", "20261221-010003F"
	const plan = `{"host":"db1","target":"all that was archived","began":"2026-11-20T10:00:00Z"}`
	for _, x := range []struct{ name, plan, copied, segments, want string }{
		{"no copy", plan, "", "3 4 5 6", newer},
		{"a copy that has ended its recovery, and the cluster leads again", plan, older + " promoted", "3 4 5 6", newer},
		{"older copy", plan, older, "3 4 5 6", ""},
		{"gap since the copy", plan, older, "3 5 6", newer},
		{"expired backup", plan, "20261219-010003F", "3 4 5 6", newer},
		{"copy of a restore that is over", "", older, "3 4 5 6", newer},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, _, h := restoreFixture(t, x.plan)
			makeLeader(h, time.Hour)
			both := `"backup":[{"archive":{"start":"000000010000000000000003"},"database":{"id":1,"repo-key":1},"label":"` + older + `","lsn":{"start":"0/3000028"}},`
			h.Say(strings.NewReplacer(`"backup":[`, both, `"start":"000000010000000000000003"`, `"start":"000000010000000000000005"`).Replace(full), "pgbackrest", "info")
			setArchived(h, x.segments)
			h.Say("", "pgbackrest", "restore")
			if x.copied != "" {
				h.Put("/var/lib/postgresql/17/orders.restored/PG_VERSION", "17")
				label, promoted := strings.CutSuffix(x.copied, " promoted")
				h.Put("/var/lib/postgresql/17/orders.restored.copied", label)
				if promoted {
					h.Put("/var/lib/postgresql/17/orders.restored.promoted", "yes")
				}
			}
			target, steps := c.Target(t, "db1", "pgbackrest", h, false)
			err := c.Action(t, "db1", "pgbackrest", "prepare").Do(t.Context(), target)
			if copied := strings.Contains(h.Log(), "pgbackrest restore"); err != nil || copied != (x.want != "") || !strings.Contains(h.Log(), "--set="+x.want) && copied {
				t.Errorf("%s: %v\n%s\n%s", x.name, err, steps, h.Log())
			}
		})
	}
}

// A host that was unreachable during an undo returns with its copy, and old data is easily forgotten.
func TestStatusOfWhatRestoresLeave(t *testing.T) {
	const data = "/var/lib/postgresql/17/orders"
	for _, x := range []struct{ name, plan, want string }{
		{"orders.restored", "",
			data + ".restored is left over from an abandoned restore: to delete the directory, run `pgrun restore-undo.yml`"},
		{"orders.restored", `{"host":"db1","target":"all that was archived"}`, ""},
		{"orders.before-20261120-100000", "", data + ".before-20261120-100000 has the data from before the restore of " +
			"2026-11-20: delete the directory when it is no longer needed"},
		{"orders.before-" + time.Now().Add(-time.Hour).Format("20060102-150405"), "", ""},
	} {
		c, _, h := restoreFixture(t, x.plan)
		makeLeader(h, time.Hour)
		h.Put(data+"/PG_VERSION", "17")
		h.Put("/var/lib/postgresql/17/"+x.name+"/PG_VERSION", "17")
		s, err := c.Action(t, "db1", "pgbackrest", "status").Show(t.Context(), c.Observer(t, "db1", "pgbackrest", h))
		if got := strings.Join(roletest.Faults(s), "\n"); !strings.Contains(got, x.want) || x.want == "" &&
			strings.Contains(got, "orders.") {
			t.Errorf("%s: %q, %v", x.name, got, err)
		}
	}
}

// makeLeader makes db1 the leader, with a backup of the given age.
func makeLeader(h *fake.Host, ago time.Duration) {
	h.Handle("GET", "*", func(r modules.Request) (*modules.Response, error) {
		body := `{"role":"primary","state":"running","database_system_identifier":"7612345678901234567"}`
		if strings.HasSuffix(r.URL, "/cluster") {
			body = `{"members":[{"name":"db1","role":"leader","state":"running"}]}`
		}
		return &modules.Response{Status: 200, Body: []byte(body)}, nil
	})
	h.Put("/proc/self/mountinfo", "21 1 8:1 / / rw - ext4 /dev/sda1 rw\n")
	h.Say(strings.ReplaceAll(full, "1797814820", strconv.FormatInt(time.Now().Add(-ago).Unix(), 10)), "pgbackrest", "info")
}

// An operator who consents without reading the plan is still told what is lost, before anything stops.
func TestRestoreReportsWhatIsLost(t *testing.T) {
	c, _, h := restoreFixture(t, "")
	makeLeader(h, 50*time.Hour)
	c.Given = map[string]string{"time": time.Now().Add(-150 * time.Minute).UTC().Format(time.RFC3339)}
	const want = "after that point (the last 2 h 30 min so far)"
	target, steps := c.Target(t, "db1", "pgbackrest", h, true)
	if err := c.Action(t, "db1", "pgbackrest", "restorable").Do(t.Context(), target); err != nil ||
		len(steps.Planned()) != 3 || !strings.Contains(steps.Planned()[0].Done, want) {
		t.Errorf("%v, %v", err, steps.Planned())
	}
	h.Say("", "pgbackrest", "restore")
	h.Say("", "/usr/lib/postgresql/17/bin/postgres")
	target, steps = c.Target(t, "db1", "pgbackrest", h, false)
	if err := c.Action(t, "db1", "pgbackrest", "prepare").Do(t.Context(), target); err != nil || !strings.Contains(steps.String(), want) {
		t.Errorf("%v\n%s", err, steps)
	}
}

// A target time is converted to an LSN, which also applies when a later run finishes the recovery.
func TestRestoreToATimeStopsAtALocation(t *testing.T) {
	c, _, h := restoreFixture(t, "")
	makeLeader(h, 50*time.Hour)
	c.Given = map[string]string{"time": time.Now().Add(-time.Hour).UTC().Format(time.RFC3339)}
	h.Say("", "pgbackrest", "restore")
	h.Say("", "/usr/lib/postgresql/17/bin/postgres")
	h.Fail(1, "it does not start", "systemd-run", "--quiet")
	const stop = "-c recovery_target_time= -c recovery_target_xid= -c recovery_target_inclusive=off " +
		"-c recovery_target_lsn=0/5000060"
	for _, action := range []string{"prepare", "restore"} {
		h.ClearLog()
		target, _ := c.Target(t, "db1", "pgbackrest", h, false)
		err := c.Action(t, "db1", "pgbackrest", action).Do(t.Context(), target)
		if starts := strings.Count(h.Log(), "/postgres -D"); starts == 0 || strings.Count(h.Log(), stop) != starts {
			t.Errorf("%s: %v\n%s", action, err, h.Log())
		}
	}
}

// If a run ended during the final backup, the same command resumes it. Clients have written since, so the data is not
// restored again, and other runs may start members.
func TestRestoreThatLacksItsBackup(t *testing.T) {
	c, store, h := restoreFixture(t,
		`{"host":"db1","target":"all that was archived","began":"2026-11-20T10:00:00Z","replaced":true}`)
	makeLeader(h, time.Hour)
	do := func(actions ...string) {
		t.Helper()
		for _, action := range actions {
			target, steps := c.Target(t, "db1", "pgbackrest", h, false)
			if err := c.Action(t, "db1", "pgbackrest", action).Do(t.Context(), target); err != nil {
				t.Errorf("%s: %v\n%s", action, err, steps)
			}
		}
	}
	do("finish")
	target, _ := c.Target(t, "db1", "pgbackrest", h, false)
	if err := restorestate.Refuse(t.Context(), h.Send, target.View); err != nil ||
		!strings.Contains(store.Value(planKey), "followed") {
		t.Errorf("%v, %s", err, store.Value(planKey))
	}
	h.ClearLog()
	if do("restorable", "prepare", "restore", "follow", "finish"); strings.Contains(h.Log(), "exec") {
		t.Errorf("restored once more:\n%s", h.Log())
	}
	c.Given = map[string]string{"set": "20261221-010003F"}
	h.Say("", "pgbackrest", "restore")
	h.Say("", "/usr/lib/postgresql/17/bin/postgres")
	former := store.Value(planKey)
	if do("restorable", "prepare"); !strings.Contains(store.Value(planKey), "20261221-010003F") {
		t.Errorf("another restore did not begin: %s", store.Value(planKey))
	}
	for _, ends := range []string{"complete", "undo"} { // restore-undo.yml allows restoring to the same target again
		store.Put(planKey, former, 0)
		if h.ClearLog(); store.Value(planKey) == "" {
			t.Fatal("there is no plan")
		}
		if do(ends); store.Value(planKey) != "" || strings.Contains(h.Log(), "exec") {
			t.Errorf("after %s: %q\n%s", ends, store.Value(planKey), h.Log())
		}
	}
}

// The data may be lost months later. The unfinished run must not block a new restore then.
func TestRestoreAfterOneThatLacksItsBackup(t *testing.T) {
	c, _, h := restoreFixture(t,
		`{"host":"db1","target":"all that was archived","began":"2026-11-20T10:00:00Z","replaced":true,"followed":true}`)
	h.Handle("GET", "*", func(modules.Request) (*modules.Response, error) { return nil, syscall.ECONNREFUSED })
	target, _ := c.Target(t, "db1", "pgbackrest", h, false)
	err := c.Action(t, "db1", "pgbackrest", "restorable").Do(t.Context(), target)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "on 2026-11-20 (all that was archived) did not finish. "+
		"At this stage restore-undo.yml changes no data: to restore the cluster again, first run `pgrun restore-undo.yml`") {
		t.Error(err)
	}
}

// A target that the archive cannot contain is refused before the copy, or the plan warns about it.
func TestRestoreBeyondTheArchive(t *testing.T) {
	moment := time.Now().Add(-time.Hour).UTC().Format(time.RFC3339)
	for _, x := range []struct{ target, value, written, refused, plan string }{
		{"lsn", "0/5000060", "0/5000000", "the leader has written WAL only up to 0/5000000", ""},
		{"lsn", "0/5000060", "0/5000060", "", ""},
		{"lsn", "0/5000060", "", "", "fails if the archive does not reach"},
		{"time", moment, "", "", "fails if the archive does not reach"},
		{"time", moment, "0/5000000", "", ""},
		{"xid", "7", "0/5000000", "", "fails if the target is older than this backup"},
	} {
		c, _, h := restoreFixture(t, "")
		makeLeader(h, 50*time.Hour)
		if x.written != "" {
			h.Put("/var/lib/postgresql/17/orders/postmaster.pid", "4711\n")
		} else {
			h.Handle("GET", "*", func(modules.Request) (*modules.Response, error) { return nil, syscall.ECONNREFUSED })
		}
		h.Say(`"`+x.written+`"`, "/usr/lib/postgresql/17/bin/psql")
		c.Given = map[string]string{x.target: x.value}
		target, steps := c.Target(t, "db1", "pgbackrest", h, true)
		err := c.Action(t, "db1", "pgbackrest", "restorable").Do(t.Context(), target)
		if x.refused != "" && (!runner.IsRefused(err) || !strings.Contains(err.Error(), x.refused)) || x.refused == "" && err != nil {
			t.Errorf("%+v: %v", x, err)
		}
		if x.refused == "" && (len(steps.Planned()) != 3 ||
			strings.Contains(steps.Planned()[0].Done, "fails if") != (x.plan != "") ||
			!strings.Contains(steps.Planned()[0].Done, x.plan)) {
			t.Errorf("%+v: %v", x, steps.Planned())
		}
	}
}
