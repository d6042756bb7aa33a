//go:build integration

package cluster

import (
	"bufio"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestCosts changes keys that lose backups or clients, and holds the playbooks against --max-outage.
func TestCosts(t *testing.T) {
	t.Parallel()
	hosts := []string{"db1", "db2", "lb1", "lb2", "backup1"}
	c := harness.StartLab(t, lab.Config{Name: "costs", Ready: true, Hosts: hosts})
	text := strings.NewReplacer("    db3: {ansible_host: 10.0.0.13}\n", "", "    mon1: {ansible_host: 10.0.0.41}\n", "",
		"etcd:\n      hosts: {db1: {}, db2: {}, db3: {}}", "etcd:\n      hosts: {db1: {}, db2: {}, lb1: {}}",
		", db3: {}", "", "    monitor:\n      hosts: {mon1: {}}\n", "", "mode: auto", "mode: on",
		"    pgmonitor: {password: !file secrets/monitor}\n", "").Replace(harness.ReadExample(t, "production"))
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(text)))
	c.Site(t).Want(t, 0)
	t.Run("retention", func(t *testing.T) { shortenRetention(t, c) })
	t.Run("keys", func(t *testing.T) { previewCostlyKeys(t, c) })
	t.Run("playbooks", func(t *testing.T) { walkPlaybooks(t, c) })
	t.Run("virtual IP", func(t *testing.T) { replaceVirtualIP(t, c) })
}

func shortenRetention(t *testing.T, c *harness.Cluster) {
	backUp := func() int {
		harness.Run(t, "backup.yml", "-i", c.Inventory(), "-e", "type=full").Want(t, 0)
		return strings.Count(harness.Exec(t, c.Host("backup1"), "runuser", "-u", "postgres", "pgbackrest", "info"),
			"full backup:")
	}
	loss := fmt.Sprintf("deletes %d full backup", backUp())
	c.RewriteInventory(t, "pgbackrest: {", "pgbackrest: {keep_full: 1, ")
	t.Log(answerSite(t, c, "no").Want(t, harness.ExitRefused).WantMentions(t, loss, "was not confirmed").Stdout)
	answerSite(t, c, "production", "-t", "pgbackrest").Want(t, 0).WantMentions(t, loss, "type the name")
	c.Site(t, "-t", "pgbackrest", "-e", "{pgbackrest: {keep_full: 9}}", "-e", "consent=production").Want(t, 0)
	harness.Run(t, "site.yml", "-i", c.Inventory()).Want(t, harness.ExitRefused).WantMentions(t, loss)
	t.Log(harness.Run(t, "site.yml", "-i", c.Inventory(), "-e", "consent=production").Want(t, 0).
		WantMentions(t, "changing pgbackrest.keep_full: "+loss).Stdout)
	if left := backUp(); left != 1 {
		t.Errorf("%d full backups are left, but the plan said that only the new one stays", left)
	}
}

// answerSite runs site.yml on a terminal. It types only when asked, since pgrun discards earlier input.
func answerSite(t *testing.T, c *harness.Cluster, answer string, args ...string) harness.Result {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := harness.Prepare(ctx, t, append([]string{"site.yml", "-i", c.Inventory()}, args...)...).Cmd
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = nil, nil, nil
	terminal, err := pty.StartWithSize(cmd, &pty.Winsize{Rows: 50, Cols: 200})
	harness.Must(t, err)
	defer terminal.Close()
	var screen strings.Builder
	for lines := bufio.NewScanner(terminal); lines.Scan(); {
		fmt.Fprintln(&screen, lines.Text())
		if strings.Contains(lines.Text(), "type the name") {
			fmt.Fprintln(terminal, answer)
		}
	}
	_ = cmd.Wait() // the caller checks the exit code
	return harness.Result{Code: cmd.ProcessState.ExitCode(), Stdout: screen.String()}
}

func previewCostlyKeys(t *testing.T, c *harness.Cluster) {
	r := harness.Run(t, "site.yml", "-i", c.Inventory(), "--check", "-e", `{haproxy: {writes_port: 6000},
		patroni: {synchronous_mode: "off"}, postgres: {parameters: {max_connections: 150},
		roles: [{name: app, password: a-new-password}], databases: [{name: app, state: absent, drop_data: app}]}}`)
	t.Log(r.Stdout)
	r.WantMentions(t, "clients of port 5000", "can lose confirmed commits", "restarts db1, db2", "the old password",
		"drops the database, with")
	r.WantNoSecrets(t, map[string]string{"app": "a-new-password"})
}

func replaceVirtualIP(t *testing.T, c *harness.Cluster) {
	old, next := c.Entry().String(), c.Entry().Prev().String()
	w := c.StartWriting(t, "costs")
	w.AwaitWrites(t, 30*time.Second)
	c.RewriteInventory(t, "["+old+"]", "["+old+", "+next+"]")
	c.Site(t, "--max-outage", "0").Want(t, 0)
	c.RewriteInventory(t, old+", ", "")
	r := harness.Run(t, "site.yml", "-i", c.Inventory(), "--max-outage", "1h").Want(t, harness.ExitRefused).
		WantMentions(t, "CHANGES", "cuts off the clients of "+old, "for an unlimited time")
	t.Log(r.Stdout)
	if strings.Contains(r.Output(), "(0 open") {
		t.Error("the writer's session was not counted")
	}
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "a second virtual IP", deadHolderGap)
	c.Site(t).Want(t, 0).WantOutput(t, "changing keepalived.virtual_ips")
}

// walkPlaybooks runs the playbooks with a limit that no outage meets. A new playbook needs a row.
func walkPlaybooks(t *testing.T, c *harness.Cluster) {
	const consent = " -e consent=production"
	leader, replica := c.Leader(t).Name, "db1"
	if leader == replica {
		replica = "db2"
	}
	refused := map[string]string{
		"site": "-e {\"postgres\":{\"parameters\":{\"max_connections\":250}}}", "switchover": "",
		"restart": "-t postgres -e force=true", "stop": consent, "destroy": consent + " -e force=true",
		"drill": "-e kill=leader" + consent, "restore": "-e latest=true" + consent,
		"reboot": "-e outage=true" + consent, "remove-node": "-e host=" + leader + consent,
	}
	harmless := map[string]string{
		"backup": "", "backup-verify": "", "backup-expire": "-e keep_full=1", "pause": "", "resume": "", "start": "",
		"reconnect": "", "reinit": "-e host=" + replica, "restore-copy": "-e latest=true",
	}
	// These need another cluster, newer packages, a next CA or a fault before they have a plan. The labs of their own
	// groups run them with a limit.
	const unplanned = ` bundle clone import import-switchover import-undo major-upgrade major-upgrade-undo recover-quorum
		failover region-failover region-rejoin region-switchover restore-undo rolling-upgrade rotate-ca system-upgrade
		rebuild-etcd`
	before := c.Invocations(t)
	paths, err := filepath.Glob(harness.RepoPath(t, "playbooks", "*.yml"))
	harness.Must(t, err)
	for _, path := range paths {
		name := strings.TrimSuffix(filepath.Base(path), ".yml")
		if slices.Contains(strings.Fields(unplanned), name) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			run := func(flags string) harness.Result {
				return harness.Run(t, append(strings.Fields(name+".yml --max-outage 0 "+flags), "-i", c.Inventory())...)
			}
			if flags, is := refused[name]; is {
				run(flags).WantOutageRefused(t)
			} else if flags, is := harmless[name]; is {
				if r := run(flags + " --check"); r.Code != 0 {
					r.Want(t, 7)
				}
			} else {
				t.Error("add the playbook to one of the lists")
			}
		})
	}
	c.WantNoRestarts(t, before)
}
