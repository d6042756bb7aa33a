//go:build integration

package integration

import (
	"bytes"
	"compress/gzip"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/cloud"
	"github.com/pgrun/pgrun/integration/cloud/front"
)

// TestSelfConfiguring gives three instances nothing but user data. The third gets its tags late, so that EC2's answer
// is a partial one for a while.
func TestSelfConfiguring(t *testing.T) {
	t.Parallel()
	a := openAccount(t, cloud.Config{Name: "self", Regions: []string{ireland}})
	a.describe(t)
	must(t, a.Inventory().Set(cloud.ClusterVars, "cluster.expected.balancers", "1"))
	// A pooler on a database host leads to that host only, so clients take HAProxy's port.
	must(t, a.Inventory().Set(cloud.Source, "groups", ""))
	must(t, a.Inventory().Set(cloud.ServiceVars, "pgbouncer", ""))
	a.port = 5000
	a.userData = a.publish(t)
	a.hasNoSecrets(t)

	late := a.spec("db3", ireland, server)
	late.LateTags = true
	a.launch(t, a.spec("db1", ireland, server+",balancers"), a.spec("db2", ireland, server), late)
	db1, db3 := a.members["db1"], a.members["db3"]
	out := on(t, db1.Host, "cloud-init", "schema", "--config-file", "/seed/user-data")
	if !strings.Contains(out, "Valid") {
		t.Errorf("cloud-init schema: %s", out)
	}
	waitsFor(t, db1, "2 of 3")
	waitsFor(t, a.members["db2"], "2 of 3")
	waitsFor(t, db3, db3.ID)
	for _, i := range a.members {
		foundedNothing(t, i)
	}

	must(t, a.Inject(t.Context(), front.Faults{Throttled: 3, EmptyPages: true}))
	must(t, a.Tag(t.Context(), db3))
	begun := time.Now()
	a.firstWrite(t, "db1", 6*time.Minute)
	t.Logf("measured: from the last instance's tags to the first write: %.0f s", time.Since(begun).Seconds())
	a.booted(t, 3*time.Minute)
	a.cluster().whole(t, time.Minute)
	t.Run("only root has the instance's role", func(t *testing.T) { onlyRootHasTheRole(t, a, db1) })
	t.Run("a second run changes nothing", func(t *testing.T) {
		before := a.cluster().invocations(t)
		a.pgrun(t, "site.yml", "-i", "inventory", "--output", "json").unchanged(t, len(a.members))
		a.cluster().still(t, before)
		for _, i := range a.members {
			on(t, i.Host, "systemctl", "is-active", "pgrun-converge.timer")
		}
	})
}

// waitsFor returns when an instance has logged that it waits, or has given up, with these words.
func waitsFor(t *testing.T, i *cloud.Instance, words string) {
	t.Helper()
	logged(t, i, 2*time.Minute, "that it waits: "+words, func(e event) bool { return strings.Contains(e.Why, words) })
}

// hasNoSecrets looks into the user data and the archive, which is the packed part of it too.
func (a *account) hasNoSecrets(t *testing.T) {
	t.Helper()
	packed, err := gzip.NewReader(bytes.NewReader(read(t, filepath.Join(a.Lab.Dir, "inventory.tar.gz"))))
	must(t, err)
	archive, err := io.ReadAll(packed)
	must(t, err)
	for _, name := range []string{"superuser", "replication", "app", "ca.key"} {
		secret, err := a.Lab.Secret(name)
		must(t, err)
		if strings.Contains(a.userData+string(archive), secret) {
			t.Errorf("the secret %s is in the user data or the archive", name)
		}
	}
}

// onlyRootHasTheRole asks as the user of a database's superuser, who gets only the keys of the role for backups.
func onlyRootHasTheRole(t *testing.T, a *account, i *cloud.Instance) {
	const roles = "meta-data/iam/security-credentials/"
	for path, kept := range map[string]string{roles + front.Role: front.InstanceKey, "user-data": "#cloud-config"} {
		if out := a.metadata(t, i, "root", path); !strings.Contains(out, kept) {
			t.Errorf("root gets for %s: %.200q", path, out)
		}
		if out := a.metadata(t, i, "postgres", path); strings.Contains(out, kept) {
			t.Errorf("postgres gets %s", path)
		}
	}
	keys := a.metadata(t, i, "postgres", roles+a.metadata(t, i, "postgres", roles))
	if !strings.Contains(keys, "SecretAccessKey") || strings.Contains(keys, front.InstanceKey) {
		t.Errorf("postgres gets, in place of the keys of the role for backups: %q", keys)
	}
}
