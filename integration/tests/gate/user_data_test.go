//go:build integration

package gate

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
	"github.com/pgrun/pgrun/integration/internal/awslab"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

// TestSelfConfiguring boots three instances from user data alone. The third is tagged late, so EC2 lists only part of
// the cluster for a while.
func TestSelfConfiguring(t *testing.T) {
	t.Parallel()
	a := awslab.Open(t, cloud.Config{Name: "self", Regions: []string{awslab.Ireland}})
	a.WriteInventory(t)
	harness.Must(t, a.Inventory().Set(cloud.ClusterVars, "cluster.expected.balancers", "1"))
	// A pooler on a database host serves only that host, so clients use HAProxy's port.
	harness.Must(t, a.Inventory().Set(cloud.Source, "groups", ""))
	harness.Must(t, a.Inventory().Set(cloud.ServiceVars, "pgbouncer", ""))
	a.Port = 5000
	a.UserData = a.Publish(t)
	checkNoSecretsInUserData(t, a)

	late := a.Spec("db3", awslab.Ireland, awslab.Server)
	late.LateTags = true
	a.LaunchMembers(t, a.Spec("db1", awslab.Ireland, awslab.Server+",balancers"), a.Spec("db2", awslab.Ireland,
		awslab.Server), late)
	db1, db3 := a.Members["db1"], a.Members["db3"]
	out := harness.Exec(t, db1.Host, "cloud-init", "schema", "--config-file", "/seed/user-data")
	if !strings.Contains(out, "Valid") {
		t.Errorf("cloud-init schema: %s", out)
	}
	awslab.AwaitWaitingLog(t, db1, "2 of 3")
	awslab.AwaitWaitingLog(t, a.Members["db2"], "2 of 3")
	awslab.AwaitWaitingLog(t, db3, db3.ID)
	for _, i := range a.Members {
		awslab.CheckNotBootstrapped(t, i)
	}

	harness.Must(t, a.Inject(t.Context(), front.Faults{Throttled: 3, EmptyPages: true}))
	harness.Must(t, a.Tag(t.Context(), db3))
	begun := time.Now()
	a.AwaitFirstWrite(t, "db1", 6*time.Minute)
	t.Logf("measured: from the last instance's tags to the first write: %.0f s", time.Since(begun).Seconds())
	a.AwaitBoot(t, 3*time.Minute)
	a.ClusterIn().AwaitMembers(t, time.Minute)
	t.Run("only root has the instance's role", func(t *testing.T) { checkOnlyRootHasRole(t, a, db1) })
	t.Run("a second run changes nothing", func(t *testing.T) {
		before := a.ClusterIn().Invocations(t)
		a.Run(t, "site.yml", "-i", "inventory", "--output", "json").WantUnchanged(t, len(a.Members))
		a.ClusterIn().WantNoRestarts(t, before)
		for _, i := range a.Members {
			harness.Exec(t, i.Host, "systemctl", "is-active", "pgrun-converge.timer")
		}
	})
}

// checkNoSecretsInUserData searches the user data and the archive, which the user data also embeds in compressed form.
func checkNoSecretsInUserData(t *testing.T, a *awslab.Account) {
	t.Helper()
	packed, err := gzip.NewReader(bytes.NewReader(harness.ReadFile(t, filepath.Join(a.Lab.Dir, "inventory.tar.gz"))))
	harness.Must(t, err)
	archive, err := io.ReadAll(packed)
	harness.Must(t, err)
	for _, name := range []string{"superuser", "replication", "app", "ca.key"} {
		secret, err := a.Lab.Secret(name)
		harness.Must(t, err)
		if strings.Contains(a.UserData+string(archive), secret) {
			t.Errorf("the secret %s is in the user data or the archive", name)
		}
	}
}

// checkOnlyRootHasRole checks that the OS user postgres, as which a database superuser can run commands, gets only the
// credentials of the backup role.
func checkOnlyRootHasRole(t *testing.T, a *awslab.Account, i *cloud.Instance) {
	const roles = "meta-data/iam/security-credentials/"
	for path, secret := range map[string]string{roles + front.Role: front.InstanceKey, "user-data": "#cloud-config"} {
		if out := a.QueryMetadata(t, i, "root", path); !strings.Contains(out, secret) {
			t.Errorf("root gets for %s: %.200q", path, out)
		}
		if out := a.QueryMetadata(t, i, "postgres", path); strings.Contains(out, secret) {
			t.Errorf("postgres gets %s", path)
		}
	}
	keys := a.QueryMetadata(t, i, "postgres", roles+a.QueryMetadata(t, i, "postgres", roles))
	if !strings.Contains(keys, "SecretAccessKey") || strings.Contains(keys, front.InstanceKey) {
		t.Errorf("postgres gets %q, want the credentials of the backup role", keys)
	}
}
