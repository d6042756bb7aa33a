//go:build integration

package upgrades

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/upgradelab"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestTimesOfTenDatabases times each playbook and subcommand that needs no second cluster and no lost quorum.
func TestTimesOfTenDatabases(t *testing.T) { timePlaybooks(t, 10) }

// TestTimesOfAHundredDatabases has ten times the roles, databases, tables and rows.
func TestTimesOfAHundredDatabases(t *testing.T) { timePlaybooks(t, 100) }

// timedLab is the example reference with a backup host. It begins with the former major version.
type timedLab struct {
	*upgradelab.Upgrade
	databases int
}

func timePlaybooks(t *testing.T, databases int) {
	c := harness.StartLab(t, lab.Config{
		Name: fmt.Sprint("times", databases), Extras: lab.Extras{Stage: "former", Reboots: true},
		Hosts: strings.Fields("db1 db2 db3 lb1 lb2 backup1"),
	})
	l := timedLab{&upgradelab.Upgrade{Cluster: c, ClusterName: "reference", From: "15", To: c.Postgres()}, databases}
	l.build(t)
	for _, command := range []string{
		"site.yml", "site.yml --check", "status", "status --output html", "audit", "history", "logs", "connect",
		"inventory --list", "exec all -m ping", "pause.yml", "resume.yml", "reconnect.yml", "switchover.yml",
		"restart.yml -t postgres -e force=true", "major-upgrade.yml -e rehearse=true", "major-upgrade.yml",
		"major-upgrade.yml -e finish=true",
	} {
		if strings.Contains(command, "rehearse") {
			l.SetVersion(t, l.To)
		}
		l.time(t, command)
	}
	l.timeBackups(t)
	l.timeRepairs(t)
}

// build gives each database an owner, and 20 tables of 1,000 rows.
func (l timedLab) build(t *testing.T) {
	text := harness.PostponeBackups(l.WithBackupHost(harness.ReadExample(t, "reference")))
	harness.Must(t, l.Describe(t.Context(), harness.Binary(t), text))
	roles, databases := "          roles:\n", "          databases:\n"
	for n := range l.databases {
		roles += fmt.Sprintf("            - {name: owner%d, password: !file secrets/app}\n", n)
		databases += fmt.Sprintf("            - {name: tenant%d, owner: owner%[1]d, "+
			"grants: [{to: readers, tables: [select]}]}\n", n)
	}
	l.RewriteInventory(t, "          roles:\n", roles, "          databases:\n", databases,
		"max_connections: 200", "max_connections: 600") // each process of a pooler needs one for each database
	l.SetVersion(t, l.From)
	l.time(t, "site.yml")
	var script strings.Builder
	for n := range l.databases {
		fmt.Fprintf(&script, `\connect tenant%d
SET ROLE owner%[1]d; SET synchronous_commit = off;
SELECT format('CREATE TABLE t%%s AS SELECT id, md5(id::text) AS word FROM generate_series(1, 1000) id', n),
  format('CREATE UNIQUE INDEX ON t%%s (word)', n) FROM generate_series(1, 20) n \gexec
`, n)
	}
	l.AppSQL(t, l.Leader(t), script.String())
	l.Site(t).Want(t, 0)
}

func (l timedLab) timeBackups(t *testing.T) {
	l.time(t, "backup.yml -e type=full")
	l.time(t, "backup.yml -e type=incr")
	moment := harness.TimeTarget(time.Now())
	l.AppSQL(t, l.Leader(t), "CREATE TABLE later ()")
	l.AwaitArchived(t, harness.SwitchWAL(t, l.Leader(t)))
	for _, command := range []string{
		"backup-verify.yml", "restore-copy.yml -e " + moment, "restore-copy.yml -e end=true", "restore.yml -e " + moment,
		"backup-expire.yml -e keep_full=1",
	} {
		l.time(t, command)
	}
}

func (l timedLab) timeRepairs(t *testing.T) {
	for _, command := range []string{
		"rolling-upgrade.yml", "system-upgrade.yml --check", "reboot.yml", "drill.yml -e kill=leader", "stop.yml",
		"start.yml",
	} {
		l.time(t, command)
	}
	l.time(t, "failover.yml -e from="+l.Leader(t).Name)
	l.time(t, "reinit.yml -e host="+l.Replica(t).Name)
	harness.Run(t, "init", "--next", l.Inventory()).Want(t, 0)
	harness.WriteFile(t, filepath.Join(l.Dir, "next.yml"),
		"pki: {next_certificate: !file next.crt, next_key: !file secrets/next.key}\n")
	l.time(t, "rotate-ca.yml -e @"+filepath.Join(l.Dir, "next.yml"))
	for next, present := range map[string]string{"next.crt": "ca.crt", "secrets/next.key": "secrets/ca.key"} {
		harness.Must(t, os.Rename(filepath.Join(l.Dir, next), filepath.Join(l.Dir, present)))
	}
	l.time(t, "remove-node.yml -e host=lb2")
	l.time(t, "destroy.yml")
}

var takesConsent = regexp.MustCompile(
	`^(backup-expire|destroy|drill|failover|major-upgrade|reboot|reinit|remove-node|restore|stop)\.yml`)

// time runs a command, and logs its time with its slowest steps.
func (l timedLab) time(t *testing.T, command string) {
	t.Helper()
	args := append(strings.Fields(command), "-i", l.Inventory())
	if strings.HasSuffix(args[0], ".yml") {
		args = append(args, "--output", "json")
	}
	if takesConsent.MatchString(command) {
		args = append(args, "-e", "consent="+l.ClusterName)
	}
	r := harness.Run(t, args...)
	switch {
	case command == "audit": // the cluster is not hardened
		r.Want(t, harness.ExitRefused)
	case r.Code != harness.ExitWouldChange:
		r.Want(t, 0)
	}
	steps := slices.DeleteFunc(r.Events, func(e harness.Event) bool { return e.Event != "step" || e.MS < 1000 })
	slices.SortStableFunc(steps, func(a, b harness.Event) int { return cmp.Compare(b.MS, a.MS) })
	var slowest strings.Builder
	for _, e := range steps[:min(len(steps), 4)] {
		fmt.Fprintf(&slowest, "; %s %.50s %.1f s", e.Host, e.Step, float64(e.MS)/1000)
	}
	t.Logf("measured: %d databases: %.45s: %.1f s%s", l.databases, command, r.Took.Seconds(), &slowest)
}
