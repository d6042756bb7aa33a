//go:build integration

package large_test

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/lab"
)

const optionsInventory = `all:
  vars:
    cluster: {name: orders, networks: [10.0.0.0/24]}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, members: true}
    pgbackrest:
      cipher_pass: !file secrets/backups
      schedule: {full: "2099-01-01", diff: "", trial: ""}
      options:
        global: {log-level-file: detail, buffer-size: 2MiB, job-retry: 0}
        backup: {manifest-save-threshold: 1MiB, annotation: [team=orders, site=lab], repo-retention-diff: 5}
        restore: {process-max: 3}
    patroni:
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    postgres:
      parameters: {autovacuum: "off"}
      roles: [{name: app, password: !file secrets/app}]
      databases: [{name: app, owner: app}]
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    backup1: {ansible_host: 10.0.0.31}
  children:
    etcd: {hosts: {db1: {}}}
    postgres: {hosts: {db1: {}, db2: {}}}
    backup: {hosts: {backup1: {}}}
`

const (
	optionsRepo = "/var/lib/pgbackrest"
	optionsLog  = "/var/log/pgbackrest/orders-backup.log"
)

type optionsLab struct {
	*harness.Cluster
	leader, replica, store *lab.Host
}

// TestBackupOptions shows pgbackrest.options, block incremental and resumed backups, and a parallel restore test.
func TestBackupOptions(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "options", Ready: true, Hosts: []string{"db1", "db2", "backup1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), optionsInventory))
	l := optionsLab{c, c.Host("db1"), c.Host("db2"), c.Host("backup1")}
	l.runOnStore(t, "mount -t tmpfs -o size=3g,mode=750,uid=postgres,gid=postgres disk "+optionsRepo)
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, 3)
	if harness.SQL(t, l.leader, "SELECT pg_is_in_recovery()") == "t" {
		l.leader, l.replica = l.replica, l.leader
	}
	for i := range 8 { // a bulk load would make the files longer on the leader, and those are not resumed
		harness.AppSQL(t, l.leader, fmt.Sprintf("CREATE TABLE t%d (n int, filler bytea); INSERT INTO t%[1]d "+
			"SELECT n, sha512(random()::text::bytea) FROM generate_series(1, 60000) n", i))
	}
	harness.AppSQL(t, l.leader, "VACUUM FREEZE")
	c.AwaitArchived(t, harness.SwitchWAL(t, l.leader))
	t.Run("refused", l.refuseUnknown)
	t.Run("secret", l.maskSecret)
	t.Run("full disk", l.fillDisk)
	t.Run("lost repository", l.loseRepository)
	t.Run("blocks", l.storeBlocks)
	t.Run("restore test", l.verifyInParallel)
	t.Run("damaged page", l.findDamagedPage)
}

func (l optionsLab) run(t *testing.T, line string) harness.Result {
	t.Helper()
	return harness.Run(t, append(strings.Fields(line), "-i", l.Inventory())...)
}

func (l optionsLab) runOnStore(t *testing.T, script string) string {
	t.Helper()
	return harness.Exec(t, l.store, "sh", "-ec", script)
}

func (l optionsLab) runWithOptions(t *testing.T, options string, args ...string) harness.Result {
	t.Helper()
	path := filepath.Join(l.Dir, "options.yml")
	harness.WriteFile(t, path, "all: {vars: {pgbackrest: {options: {"+options+"}}}}\n")
	return harness.Run(t, append([]string{"site.yml", "-t", "pgbackrest", "-i", l.Inventory(), "-i", path}, args...)...)
}

func (l optionsLab) refuseUnknown(t *testing.T) {
	for key, value := range map[string]string{
		"global.proces-max": "2", "global.buffer-size": "3MiB", "backup.repo-bundle-size": "large",
		"restore.start-fast": "y", "archive-push.compress-level": "99",
	} {
		section, name, _ := strings.Cut(key, ".")
		for _, mode := range []string{"--check", "--diff"} {
			result := l.runWithOptions(t, fmt.Sprintf("%s: {%s: %s}", section, name, value), mode)
			result.Want(t, 6).WantMentions(t, "does not accept pgbackrest.options", "pgbackrest.options."+key)
		}
	}
	l.Site(t).WantUnchanged(t, 3)
}

func (l optionsLab) maskSecret(t *testing.T) {
	const secret = "a-token-for-the-storage"
	harness.WriteFile(t, filepath.Join(l.Dir, "secrets", "token"), secret)
	added := l.runWithOptions(t, "global: {repo-s3-token: !file secrets/token}", "--diff").Want(t, 0)
	l.runOnStore(t, "grep -qxF 'repo1-s3-token="+secret+"' /etc/pgbackrest/pgbackrest.conf")
	for _, result := range []harness.Result{added, l.runWithOptions(t, "", "--diff").Want(t, 0)} {
		if strings.Contains(result.Output(), secret) {
			t.Error(result.Stdout)
		}
	}
}

func (l optionsLab) wantResumed(t *testing.T, failed harness.Result, cause string) {
	t.Helper()
	failed.Want(t, 2).WantMentions(t, cause, "to resume this backup")
	l.AwaitArchived(t, harness.SwitchWAL(t, l.leader))
	l.runOnStore(t, ": >"+optionsLog)
	l.run(t, "backup.yml -e type=full").Want(t, 0)
	log := l.runOnStore(t, "grep -vE 'bundle.[0-9]|zero-length' "+optionsLog)
	if strings.Count(log, "checksum resumed file") < 2 {
		t.Errorf("the backup has begun anew:\n%s", log)
	}
}

func (l optionsLab) fillDisk(t *testing.T) {
	l.runOnStore(t, "cd "+optionsRepo+"; mount -o remount,size=$(($(df -m --output=used . | tail -1) + 22))m $PWD")
	failed := l.run(t, "backup.yml -e type=full")
	l.runOnStore(t, "mount -o remount,size=3g "+optionsRepo)
	l.wantResumed(t, failed, "disk of the repository is full")
}

func (l optionsLab) loseRepository(t *testing.T) {
	l.runOnStore(t, ": >"+optionsLog)
	lift := slowlab.LimitRate(t, l.replica, 8432, 3e6)
	run := harness.Start(t.Context(), t, "backup.yml", "-e", "type=full", "-i", l.Inventory())
	harness.Eventually(t, 2*time.Minute, func(ctx context.Context) error {
		_, err := l.store.Exec(ctx, "sh", "-c", "test $(grep -c 'backup file .*MB,' "+optionsLog+") -ge 3")
		return err
	})
	l.runOnStore(t, "mount -t tmpfs -o mode=755 none "+optionsRepo) // like a mount point without its disk
	lift()
	failed := run.Wait(t)
	l.runOnStore(t, "umount "+optionsRepo)
	l.wantResumed(t, failed, "as if its disk were not mounted")
}

func (l optionsLab) storeBlocks(t *testing.T) {
	for i := range 8 {
		harness.AppSQL(t, l.leader, fmt.Sprintf("UPDATE t%d SET filler = sha512(filler) WHERE n <= 600", i))
	}
	l.run(t, "backup.yml").Want(t, 0)
	info := l.runOnStore(t, "runuser -u postgres -- pgbackrest info --output=json")
	sizes := regexp.MustCompile(`"repository":\{"delta":(\d+)`).FindAllStringSubmatch(info, -1)
	full, _ := strconv.Atoi(sizes[len(sizes)-2][1])
	incremental, _ := strconv.Atoi(sizes[len(sizes)-1][1])
	t.Logf("full: %d bytes; incremental: %d", full, incremental)
	if incremental > full/10 || !strings.Contains(info, `{"site":"lab","team":"orders"}`) {
		t.Error(info)
	}
	l.run(t, "backup-expire.yml -e keep_full=1 -e consent=orders").Want(t, 0)
}

func (l optionsLab) verifyInParallel(t *testing.T) {
	thaw := slowlab.Freeze(t, l.store, "bin/pg_amcheck")
	run := harness.Start(t.Context(), t, "backup-verify.yml", "-i", l.Inventory())
	harness.Eventually(t, 2*time.Minute, func(ctx context.Context) error {
		_, err := l.store.Exec(ctx, "pgrep", "-f", "pg_amcheck .*--jobs=3")
		return err
	})
	thaw()
	run.Wait(t).Want(t, 0).WantMentions(t, "is good", "tables: 8; rows: 480000")
}

// The damage is in a table that pg_checksums leaves out, and only its checksum reveals it.
func (l optionsLab) findDamagedPage(t *testing.T) {
	harness.AppSQL(t, l.leader, "CREATE MATERIALIZED VIEW damaged AS TABLE t0")
	harness.SQL(t, l.leader, "ALTER DATABASE app SET ignore_checksum_failure = on")
	harness.SQL(t, l.leader, "CHECKPOINT")
	file := harness.AppSQL(t, l.leader, "SELECT current_setting('data_directory')||'/'||pg_relation_filepath('damaged')")
	harness.Exec(t, l.leader, "sh", "-ec", "echo damage | dd bs=1 seek=8170 conv=notrunc of="+file)
	l.runWithOptions(t, "backup: {backup-standby: false, checksum-page: false, compress-type: lz4}").Want(t, 0)
	l.run(t, "backup.yml -e type=full").Want(t, 0)
	l.run(t, "backup-verify.yml").Want(t, 2).WantMentions(t, "invalid page in block 0")
}
