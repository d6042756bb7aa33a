package pgbackrest_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestSeveralRepositories(t *testing.T) {
	h := newMachine()
	synctest.Test(t, func(t *testing.T) { // the certificates' dates are in the golden file
		c := newInventory(t, password+"\nqueue_max_mb: 64")
		backup2 := c.Hosts[2]
		backup2.Name, backup2.Address = "backup2", "10.0.0.32"
		c.Hosts = append(c.Hosts, backup2)
		h.Put("/etc/pgbackrest/push-former.conf", "repo1-cipher-pass=of a host that has left\n")
		steps, err := c.Apply(t, "db1", "pgbackrest", h, false)
		if err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		roletest.Golden(t, "several", steps.String())
	})
}

// A running server calls the scripts while they are replaced, so each must be written after its dependencies.
func TestWALProgramsChangeOverInOrder(t *testing.T) {
	c, h := newInventory(t, password), newMachine()
	backup2 := c.Hosts[2]
	backup2.Name, backup2.Address = "backup2", "10.0.0.32"
	c.Hosts = append(c.Hosts, backup2)
	for _, name := range []string{"wal", "push-all"} {
		h.Put("/etc/pgbackrest/"+name, "#!/usr/bin/perl\n")
	}
	steps, err := c.Apply(t, "db1", "pgbackrest", h, false)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	rest := steps.String()
	for _, step := range []string{
		"program " + program.Path, "file /etc/pgbackrest/archive.json", "file /etc/pgbackrest/push-all",
		"file /etc/pgbackrest/wal",
	} {
		var found bool
		if _, rest, found = strings.Cut(rest, "changed: "+step+" "); !found {
			t.Fatalf("%s is missing or too early:\n%s", step, steps)
		}
	}
}
