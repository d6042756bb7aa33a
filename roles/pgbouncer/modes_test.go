package pgbouncer_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
)

func TestADatabaseHasItsOwnPoolMode(t *testing.T) {
	c := newInventory("processes: 2\ndatabases: [{name: b, pool_mode: session}]", "databases: [{name: a}, {name: b}]")
	h := newMachine("1.24.1-1")
	h.SetUnit(modules.Unit{Name: "pgbouncer-process@2.service", LoadState: "loaded", ActiveState: "inactive"})
	if steps, err := c.Apply(t, "db1", "pgbouncer", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	for _, file := range []string{"pgbouncer.ini", "process-2.ini"} {
		text := h.Content("/etc/pgbouncer/" + file)
		if !regexp.MustCompile(`(?m)^b = .* pool_mode=session$`).MatchString(text) || strings.Count(text, "pool_mode=") != 1 {
			t.Errorf("%s:\n%s", file, text)
		}
	}
}
