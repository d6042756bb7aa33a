//go:build integration

package brokenlab

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const inventory = `all:
  vars:
    cluster: {name: production}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, required: true, members: true}
    pgbackrest: {cipher_pass: !file secrets/backups}
    pgbouncer: {password: !file secrets/pooler, pool_size: 35, max_clients: 100}
    etcd: {quota_mb: 32}
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    db3: {ansible_host: 10.0.0.13}
    lb1: {ansible_host: 10.0.0.21}
    backup1: {ansible_host: 10.0.0.31}
  children:
    etcd: {hosts: {db1: {}, db2: {}, db3: {}}}
    postgres:
      hosts: {db1: {}, db2: {}, db3: {}}
      vars:
        patroni:
          rto: fast
          early_failover: off # a broken leader stays, so that status can be asked about it
          superuser_password: !file secrets/superuser
          replication_password: !file secrets/replication
          rewind_password: !file secrets/rewind
          restapi_password: !file secrets/restapi
        postgres:
          wal_dir: /srv/wal
          log_max_mb: 16384 # a row fills the disk with a log
          parameters: {shared_buffers: 64MB}
          roles: [{name: app, password: !file secrets/app}]
          databases: [{name: app, owner: app}]
    balancers:
      hosts: {lb1: {}}
      vars:
        haproxy: {statistics_password: !file secrets/statistics}
    poolers: {hosts: {lb1: {}}}
    backup: {hosts: {backup1: {}}}
`

// The mount points of the file systems that rows fill.
const (
	dataDisk       = "/var/lib/postgresql"
	walDisk        = "/srv/wal"
	etcdDisk       = "/var/lib/etcd"
	repositoryDisk = "/var/lib/pgbackrest"
	logDisk        = "/var/log"

	diskSize = "8g"
)

// mountDisks moves each of these directories to a tmpfs. So no row may reboot a host.
const mountDisks = `for dir in ` + dataDisk + " " + walDisk + " " + etcdDisk + " " + repositoryDisk + " " + logDisk + `
do
  mkdir -p $dir
  mount -t tmpfs -o size=` + diskSize + ` disk /mnt
  cp --archive $dir/. /mnt
  mount --bind /mnt $dir
  umount /mnt
done`

// Start deploys the cluster that the rows break, or reuses that of PGRUN_LAB.
func Start(t *testing.T, name string) *harness.Cluster {
	t.Helper()
	return start(t, name, inventory, lab.Extras{Boot: mountDisks})
}

// StartOnDisks is like Start, with ordinary disks. So its hosts may reboot.
func StartOnDisks(t *testing.T, name string) *harness.Cluster {
	t.Helper()
	return start(t, name, inventory, lab.Extras{})
}

// StartWithEarlyFailover is like StartOnDisks, but the replicas replace a leader that does not serve, as by default.
func StartWithEarlyFailover(t *testing.T, name string) *harness.Cluster {
	t.Helper()
	return start(t, name, strings.Replace(inventory, "early_failover: off", "", 1), lab.Extras{})
}

func start(t *testing.T, name, text string, extras lab.Extras) *harness.Cluster {
	t.Helper()
	config := lab.Config{
		Name: name, Dir: os.Getenv("PGRUN_LAB"), Ready: true, Extras: extras,
		Hosts: []string{"db1", "db2", "db3", "lb1", "backup1"},
	}
	if config.Dir == "" {
		return deploy(t, harness.StartLab(t, config), text)
	}
	config.Name = filepath.Base(config.Dir)
	if kept, err := lab.Attach(t.Context(), config); err == nil {
		return &harness.Cluster{Lab: kept}
	}
	l, err := lab.Up(t.Context(), config)
	harness.Must(t, err)
	// Up has removed the key of an earlier lab's CA.
	harness.Must(t, os.RemoveAll(filepath.Join(l.Dir, "ca.crt")))
	return deploy(t, &harness.Cluster{Lab: l}, text)
}

func deploy(t *testing.T, c *harness.Cluster, text string) *harness.Cluster {
	t.Helper()
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(text)))
	c.Site(t).Want(t, 0)
	c.CheckHealthy(t)
	return c
}
