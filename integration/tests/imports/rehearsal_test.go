//go:build integration

package imports

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// restartSourceOnce follows the first check. The values that it asks for must suffice up to the rollback.
func (m migration) restartSourceOnce(t *testing.T) {
	refused := m.run(t, "import.yml", m.from(), keyless, "--check").Want(t, harness.ExitRefused).
		WantMentions(t, "max_wal_senders", "max_logical_replication_workers")
	t.Log(refused.Stdout + refused.Stderr)
	for _, found := range regexp.MustCompile(`(max_\w+) = (\d+) or more`).FindAllStringSubmatch(refused.Output(), -1) {
		m.source.run(t, fmt.Sprintf("ALTER SYSTEM SET %s = %s", found[1], found[2]))
	}
	harness.Exec(t, m.source.Host, "systemctl", "restart", "rds")
}

// ofExtensions matches the extension that is left out, and the sequence that only the new version dumps.
const ofExtensions = `^- .*(pg_partman|partman\.)|^\+ .*setval\('topology\.topology_id_seq', 1, false`

// accepted is what the fixture has that no import can carry.
const accepted = "--extra-vars=accept=password-hashes:pg_authid,built-in:app:cast+%28integer+AS+boolean%29," +
	"unreadable:app:topology.topology_id_seq"

// choices are the arguments with which the fixture can be imported.
func (m migration) choices(more ...string) []string {
	return append([]string{m.from(), keyless, accepted, "-e", "exclude_extensions=pg_partman"}, more...)
}

// rehearse needs one run to name all of unrestorable.sql, and follows its advice.
func (m migration) rehearse(t *testing.T) {
	const only = "--extra-vars=rehearse=true"
	leader := m.leader(t)
	m.source.load(t, "unrestorable", "builtins")
	source, cluster := m.source.dump(t), leader.dump(t)
	refused := m.run(t, "import.yml", m.from(), keyless, only).Want(t, harness.ExitRefused).WantMentions(t,
		"pg_partman", "exclude_extensions", "slow_queries", "odd.places", "odd.stock_size", "SET search_path",
		"odd.bills", "taxed", "SET net = net", "topology_id_seq", "function odd.fold_case",
		"function odd.audit_ddl", "cast (integer AS boolean)")
	t.Log(refused.Stdout + refused.Stderr)
	wantEqual(t, source, m.source.dump(t))

	m.source.run(t, `DROP VIEW odd.slow_queries; UPDATE odd.bills SET net = net;
ALTER FUNCTION odd.fold_case SET search_path = public; ALTER FUNCTION odd.audit_ddl SET search_path = public;
ALTER FUNCTION odd.strip_accents SET search_path = public; ALTER FUNCTION odd.count_stock SET search_path = public`)
	passed := m.run(t, "import.yml", m.choices(only)...).Want(t, 0)
	t.Log(passed.Stdout + passed.Stderr)
	m.source.wantNoLeftovers(t)
	wantEqual(t, cluster, leader.dump(t))
	if got := tryLogin(t, m.Host("app"), joinAddresses(6432, m.Host("lb1")), "app", appPassword); got != "app" {
		t.Errorf("a rehearsal has closed the cluster: %s", got)
	}
}
