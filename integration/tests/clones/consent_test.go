//go:build integration

package clones

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestConsentOnTerminal runs playbooks that ask only on a terminal, in an inventory of two clusters. Each must get
// through its plan, since the operator is not asked otherwise.
func TestConsentOnTerminal(t *testing.T) {
	t.Parallel()
	hosts := []string{"db1", "db2", "db3", "backup1"}
	p := startPair(t, lab.Config{Name: "consent", Ready: true, Hosts: hosts}, "clone.yml")
	p.Site(t).Want(t, 0)
	harness.AppSQL(t, p.source, "CREATE TABLE kept AS SELECT 7 AS n")
	p.archiveWAL(t)
	for _, step := range []struct {
		name string
		do   func(*testing.T)
	}{
		{"clone", p.consentToClone}, {"reinit and remove-node", p.consentToRemoval}, {"restore-copy", p.consentToEndCopy},
		{"restore-undo", p.consentToUndo}, {"reboot and stop", p.consentToStop},
	} {
		if !t.Run(step.name, step.do) {
			return // later steps depend on this one
		}
	}
}

func (p pair) args(line string) []string { return append(strings.Fields(line), "-i", p.Inventory()) }

func (p pair) answer(t *testing.T, name, line string, code int) harness.Result {
	t.Helper()
	r := harness.RunOnTerminal(t, name, p.args(line)...)
	t.Logf("%s:\n%s", line, harness.Tail(r.Stdout, 4000))
	return r.Want(t, code)
}

func (p pair) consentToClone(t *testing.T) {
	const clone = "clone.yml -e from=orders -l staging"
	p.answer(t, "staging", clone, 0)
	harness.AppSQL(t, p.staging.Leader(t), "UPDATE kept SET n = 8")
	harness.Run(t, p.args(clone+" -e consent=staging "+harness.NoOutage)...).WantOutageRefused(t)
	p.answer(t, "orders", clone, harness.ExitBadInput).WantOutput(t, "a refresh deletes its current data")
	harness.AwaitAnswer(t, p.staging.Leader(t), "app", "TABLE kept", "8")
	p.answer(t, "staging", clone, 0)
	harness.AwaitAnswer(t, p.staging.Leader(t), "app", "TABLE kept", "7")
}

func (p pair) consentToRemoval(t *testing.T) {
	if p.staging.Leader(t).Name == "db3" {
		harness.Run(t, p.args("switchover.yml -l staging")...).Want(t, 0)
	}
	db3 := p.Host("db3")
	p.answer(t, "staging", "reinit.yml -e host=db3 -l staging", 0)
	harness.AwaitAnswer(t, db3, "app", "TABLE kept", "7")
	harness.Run(t, p.args("remove-node.yml -e host=db33")...).Want(t, harness.ExitRefused).WantOutput(t, "no host db33")
	p.answer(t, "orders", "remove-node.yml -e host=db3", harness.ExitBadInput)
	harness.AwaitAnswer(t, db3, "app", "TABLE kept", "7")
	p.answer(t, "staging", "remove-node.yml -e host=db3", 0)
	harness.Exec(t, db3, "sh", "-c", "! systemctl is-active patroni")
}

func (p pair) consentToEndCopy(t *testing.T) {
	harness.Run(t, p.args("restore-copy.yml -e latest=true -l orders")...).Want(t, 0)
	p.answer(t, "orders", "restore-copy.yml -e end=true -l orders", 0)
	harness.Exec(t, p.Host("backup1"), "test", "!", "-e", "/var/lib/pgbackrest/copy")
}

func (p pair) consentToUndo(t *testing.T) {
	k := harness.Killer{Hit: map[string]bool{}, Only: "ends", Plays: []string{"members stop"}}
	if r, at := k.Run(t, true, p.args("restore.yml -e latest=true -e consent=orders -l orders")...); at == "" {
		t.Fatalf("the restore was not interrupted:\n%s%s", harness.Tail(r.Stdout, 4000), r.Stderr)
	}
	p.AwaitUnlocked(t)
	p.answer(t, "orders", "restore-undo.yml -l orders "+harness.NoOutage, 0)
	harness.AppSQL(t, p.source, "INSERT INTO kept VALUES (9)")
}

func (p pair) consentToStop(t *testing.T) {
	p.answer(t, "no", "reboot.yml -e outage=true -l db1", harness.ExitBadInput)
	p.answer(t, "no", "stop.yml -l orders", harness.ExitBadInput).WantOutput(t, "until start.yml")
	harness.AppSQL(t, p.source, "INSERT INTO kept VALUES (10)")
	k := harness.Killer{Hit: map[string]bool{}, Only: "ends", Plays: []string{"stop the leader"}}
	if r, at := k.Run(t, true, p.args("stop.yml -l orders -e consent=orders")...); at == "" {
		t.Fatalf("the stop was not interrupted:\n%s%s", harness.Tail(r.Stdout, 4000), r.Stderr)
	}
	p.AwaitUnlocked(t)
	p.answer(t, "orders", "stop.yml -l orders", 0)
	harness.Run(t, p.args("status -l orders")...).Want(t, harness.ExitRefused).WantOutput(t, "orders: stopped")
}
