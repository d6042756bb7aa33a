package pgbouncer_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
)

func TestADatabaseOrARoleHasItsOwnPoolMode(t *testing.T) {
	c := newInventory("processes: 2\ndatabases: [{name: b, pool_mode: transaction}]\n"+
		"roles: [{name: web, pool_mode: transaction}]", "databases: [{name: a}, {name: b}]")
	h := newMachine("1.24.1-1")
	h.SetUnit(modules.Unit{Name: "pgbouncer-process@2.service", LoadState: "loaded", ActiveState: "inactive"})
	if steps, err := c.Apply(t, "db1", "pgbouncer", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	want := regexp.MustCompile(`(?ms)^a = [^\n]* max_db_connections=200\nb = [^\n]*=\d\d pool_mode=transaction$` +
		`.*^\* = [^\n]* max_db_connections=200$.*^web = pool_mode=transaction max_user_connections=\d\d$`)
	for _, file := range []string{"pgbouncer.ini", "process-2.ini"} {
		if text := h.Content("/etc/pgbouncer/" + file); !want.MatchString(text) {
			t.Errorf("%s:\n%s", file, text)
		}
	}
}

func TestATransactionPoolChangesOnlyByName(t *testing.T) {
	h := newMachine("1.24.1-1")
	for _, step := range []struct {
		section, want string
		isRefused     bool
	}{
		{"pool_mode: transaction", "transaction", false}, {"", "transaction", true},
		{"pool_mode: session", "session", false}, {"", "session", false},
	} {
		_, err := newInventory(step.section, "").Apply(t, "db1", "pgbouncer", h, false)
		text := h.Content("/etc/pgbouncer/pgbouncer.ini")
		if (err != nil) != step.isRefused || !strings.Contains(text, "\npool_mode = "+step.want+"\n") {
			t.Errorf("%+v: %v\n%s", step, err, text)
		}
	}
}
