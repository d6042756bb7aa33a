//go:build integration

package settings

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const germanMessages = "patroni: {locale: de_DE.UTF-8}\npostgres: {parameters: {lc_messages: de_DE.UTF-8}}\n"

// TestLanguage shows that a German cluster logs in English, and that its faults are also diagnosed once the inventory
// asks for German messages.
func TestLanguage(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "language", Ready: true, Hosts: []string{"db1", "db2", "vote1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.ReadExample(t, "bare-minimum")))
	c.Site(t, "-i", c.Overlay(t, "patroni: {locale: de_DE.UTF-8}")).Want(t, 0)
	const settings = "SELECT current_setting('lc_messages') || ' ' || current_setting('lc_time')"
	for _, h := range c.Databases() {
		awaitResult(t, h, "postgres", settings, "C de_DE.UTF-8")
	}
	german := c.Overlay(t, germanMessages)
	c.Site(t, "-i", german).Want(t, 0)
	for _, h := range c.Databases() { // Patroni reloads in its next HA loop
		awaitResult(t, h, "postgres", "SHOW lc_messages", "de_DE.UTF-8")
	}
	leader, replica := c.Leader(t), c.Host("db1")
	if leader.Name == replica.Name {
		replica = c.Host("db2")
	}
	run := func(t *testing.T, args ...string) harness.Result {
		return harness.Run(t, append(args, "-i", c.Inventory(), "-i", german)...)
	}
	awaitMentions := func(t *testing.T, args []string, texts ...string) {
		harness.Eventually(t, 2*time.Minute, func(context.Context) error {
			status := run(t, args...)
			for _, text := range texts {
				if !status.Mentions(text) {
					return fmt.Errorf("status lacks %q: %s", text, status.Stdout)
				}
			}
			return nil
		})
	}
	awaitStatus := func(t *testing.T, texts ...string) { awaitMentions(t, []string{"status"}, texts...) }

	t.Run("logs", func(t *testing.T) {
		harness.SQL(t, leader, "CHECKPOINT")
		all, shown := run(t, "logs", "-v").Want(t, 0), run(t, "logs").Want(t, 0)
		for _, text := range []string{"Verbindung empfangen", "Verbindung autorisiert", "Verbindungsende", "Checkpoint be"} {
			if all.WantOutput(t, text); strings.Contains(shown.Stdout, text) {
				t.Errorf("%q is shown without -v", text)
			}
		}
	})
	t.Run("rejected replica", func(t *testing.T) {
		harness.SQL(t, leader, "SET synchronous_commit = local; ALTER ROLE replicator PASSWORD 'another'")
		harness.SQL(t, leader, "SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
		awaitStatus(t, `role "replicator" does not have the password`, "restore the role's login")
		// The leader reports the cause, so only -v shows what the replica has logged.
		awaitMentions(t, []string{"status", "-v"},
			"the replication login of "+replica.Name+" is rejected", "Passwort-Authentifizierung")
		c.Site(t, "-i", german).Want(t, 0)
	})
	t.Run("removed WAL", func(t *testing.T) {
		harness.Exec(t, replica, "systemctl", "stop", "patroni")
		// Patroni is frozen meanwhile, or it would recreate the slot at once.
		harness.Exec(t, leader, "sh", "-ec", `patroni=$(systemctl show -P MainPID patroni)
sql() { runuser -u postgres -- psql -XAtqv ON_ERROR_STOP=1 -c 'SET synchronous_commit = local' -c "$1"; }
sql 'SELECT pg_logical_emit_message(false, $$a$$, $$b$$), pg_switch_wal()'
kill -STOP $patroni; trap 'kill -CONT $patroni' EXIT
sql 'SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots'
runuser -u postgres -- psql -Xqc 'ALTER SYSTEM SET wal_keep_size = 0' -c 'SELECT pg_reload_conf()'
for i in 1 2 3; do sql 'SELECT pg_logical_emit_message(false, $$a$$, $$b$$), pg_switch_wal()'; sql CHECKPOINT; done`)
		harness.SQL(t, leader, "ALTER SYSTEM RESET wal_keep_size")
		harness.SQL(t, leader, "SELECT pg_reload_conf()")
		harness.Exec(t, replica, "systemctl", "start", "patroni")
		awaitStatus(t, "offline for too long", "wurde schon entfernt", "reinit.yml", "host="+replica.Name)
		run(t, "reinit.yml", "-e", "host="+replica.Name).Want(t, 0)
	})
	const damage = "rmdir /var/lib/postgresql/17/minimum/pg_twophase" // recovery fails without it
	t.Run("damaged data", func(t *testing.T) {
		harness.Exec(t, replica, "sh", "-ec", "systemctl stop patroni; "+damage+"; systemctl start patroni")
		awaitStatus(t, "konnte Verzeichnis", "reinit.yml", "host="+replica.Name)
		run(t, "reinit.yml", "-e", "host="+replica.Name).Want(t, 0)
	})
	t.Run("history", func(t *testing.T) {
		harness.Eventually(t, 2*time.Minute, func(context.Context) error {
			if status := run(t, "status"); status.Code != 0 {
				return errors.New(status.Output())
			}
			return nil
		})
		harness.Exec(t, leader, "sh", "-ec", damage+`; kill -9 "$(pgrep -f 'logical replication [l]auncher')"`)
		harness.Eventually(t, 3*time.Minute, func(context.Context) error {
			output := run(t, "history", "--output", "json").Stdout
			if !strings.Contains(output, `"postgres-crashed"`) || !strings.Contains(output, "Background-Worker") {
				return fmt.Errorf("the history is %s", output)
			}
			return nil
		})
	})
}
