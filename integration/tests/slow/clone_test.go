//go:build integration

package slow

import (
	"os"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/lab"
)

const cloneInventory = `all:
  vars:
    patroni:
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    postgres:
      roles: [{name: app, password: !file secrets/app}]
      databases: [{name: app, owner: app}]
  children:
    orders:
      vars:
        cluster: {name: orders}
        pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, members: true}
        pgbackrest: {cipher_pass: !file secrets/backups}
      hosts:
        db1: {ansible_host: 10.0.0.11}
        backup1: {ansible_host: 10.0.0.31}
    staging:
      vars:
        cluster: {name: staging}
        pki: {members: false, required: false}
      hosts:
        db2: {ansible_host: 10.0.0.12}
    etcd: {hosts: {db1: {}, db2: {}}}
    postgres: {hosts: {db1: {}, db2: {}}}
    backup: {hosts: {backup1: {}}}
`

// TestSlowClone interrupts a clone in its copy and in its replay, while a client writes to the source.
func TestSlowClone(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "slow-clone", Ready: true, Hosts: []string{"db1", "db2", "backup1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(cloneInventory)))
	c.Site(t).Want(t, 0)
	source, clone := c.Host("db1"), c.Host("db2")
	addNoise(t, source, 1, 50)
	harness.Run(t, "backup.yml", "-i", c.Inventory(), "-l", "orders").Want(t, 0)
	harness.Exec(t, source, "systemd-run", "--uid=postgres", "--property=RuntimeMaxSec=15min", "sh", "-c",
		"while sleep 1; do psql -Xqc 'SELECT pg_current_xact_id()'; done")
	addNoise(t, source, 40, 1)
	harness.AwaitAnswer(t, source, "app", "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'", "0")
	args := []string{"clone.yml", "-i", c.Inventory(), "-e", "from=orders"}
	harness.Run(t, append(args, "--check")...).WantMentions(t, "pgrun must keep running")
	throttle := func() (lift func()) {
		first := slowlab.LimitRate(t, source, 22, restoreRate)
		second := slowlab.LimitRate(t, c.Host("backup1"), 22, restoreRate)
		return func() { first(); second() }
	}

	lift := throttle()
	r := slowlab.Start(t, args...)
	r.AwaitOutlasted(t, restoreCopyGauge)
	harness.Must(t, r.Cmd.Process.Signal(os.Interrupt))
	r.Wait(t).WantMentions(t, "the same command continues it")
	lift()

	r = slowlab.Start(t, args...)
	r.Await(t, "the end of the copy", func() bool {
		return len(r.Select(func(e slowlab.Event) bool { return e.Step == "the clone's configuration" })) > 0
	})
	lift = throttle()
	r.AwaitOutlasted(t, restoreReplayGauge)
	killDuringJob(t, c, r)

	r = slowlab.Start(t, args...)
	r.AwaitGauge(t, restoreReplayGauge)
	thaw := slowlab.Freeze(t, clone, "^postgres: staging: startup")
	r.Await(t, "a failure", func() bool {
		return len(r.Select(func(e slowlab.Event) bool { return e.State == "failed" })) > 0
	})
	thaw()
	lift()
	wantNoChangeOf(t, r.WantStandstill(t, 2, "a signal has stopped process"), "copy of the backup in")

	wantNoChangeOf(t, slowlab.Start(t, args...).Wait(t).Want(t, 0), "copy of the backup in")
	harness.AwaitAnswer(t, clone, "app", "SELECT count(*) FROM noise", "90000")
}
