package patroni_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/procedure/attach"
	"github.com/pgrun/pgrun/roles/patroni"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// archivedCluster returns a cluster whose archive check exits with these codes, in order.
func archivedCluster(t *testing.T, codes ...int) (roletest.Cluster, *machine) {
	t.Helper()
	c := threeMembers(map[string]string{"postgres": "{roles: [{name: app}], databases: [{name: app, owner: app}]}"})
	c.Registry = append(c.Registry, runner.Entry{Name: "archiver", New: func() runner.Role { return archiver{} }})
	m := newMachine(t, "db1")
	m.PutDir("/etc/keep", modules.Root(0o755))
	m.Put("/etc/keep/wal", "")
	m.Answer(func(c modules.Command) (string, error) {
		if len(codes) == 0 {
			t.Fatal("the archive is asked once too often")
		}
		code := codes[0]
		if len(codes) > 1 || code != 1 { // if the last code means unreachable, the archive stays unreachable
			codes = codes[1:]
		}
		if code == 0 {
			return "", nil
		}
		return "", &modules.ExitError{Argv: c.Argv, Code: code, Stderr: "what the archive says\n"}
	}, "/etc/keep/vacant")
	return c, m
}

// Data that applications write to an empty cluster on new hosts would be lost when its backups are restored.
func TestApplicationsWaitForTheArchive(t *testing.T) {
	const taken, silent = platform.ArchiveTaken, 1
	for _, x := range []struct {
		name        string
		codes       []int
		early, late bool
	}{
		{"first deployment", []int{0}, true, true},
		{"the backup host comes later", []int{silent, 0}, false, true},
		{"the backup host is down", []int{silent, silent}, false, false},
		{"the backup host is up, and lets nobody in", []int{silent, silent, silent}, false, false},
		{"the backup host comes much later", []int{silent, silent, 0}, false, true},
		{"new hosts", []int{taken, taken}, false, false},
		{"new hosts, which the backup host lets in later", []int{silent, taken}, false, false},
		{"new hosts, and then the backup host is down", []int{taken, silent}, false, false},
	} {
		t.Run(x.name, func(t *testing.T) {
			c, m := archivedCluster(t, x.codes...)
			c.Hosts, c.Patience = append(c.Hosts, roletest.Host{Name: "backup1", Address: "10.0.0.31", Groups: []string{"backup"}}), time.Second
			if strings.HasSuffix(x.name, "is down") {
				c.Failed = []string{"backup1"}
			}
			target, steps := c.Target(t, "db1", "patroni", m, false)
			role := attach.Patroni(runner.Section[*patroni.Role](target.View))
			open := func() bool { return strings.Contains(steps.String(), "role app") }
			if err := role.Apply(t.Context(), target); err != nil || open() != x.early || !strings.Contains(steps.String(), "role pgrun_probe") {
				t.Fatalf("apply: %v\n%s", err, steps)
			}
			actions := role.(runner.Actor).Actions()
			err := actions[slices.IndexFunc(actions, func(a runner.Action) bool { return a.Name == "admit" })].Do(t.Context(), target)
			if open() != x.late || x.late && err != nil || !x.late && (!runner.IsRefused(err) || !strings.Contains(err.Error(), "what the archive says")) {
				t.Errorf("admit: %v\n%s", err, steps)
			}
		})
	}
}

func TestClusterInUseSkipsTheArchiveCheck(t *testing.T) {
	c, m := archivedCluster(t, 0)
	apply(t, c, "db1", m, false)
	apply(t, c, "db1", m, false)

	c, m = archivedCluster(t)
	m.others = []map[string]any{{"name": "made by hand"}}
	apply(t, c, "db1", m, false)
}
