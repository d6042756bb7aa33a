//go:build integration

package releases

import (
	"os"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// format4 is the commit of release 0.4.0, which has format version 4.
const format4 = "694b0d32"

// TestStoppedClusterOfFormat4 starts a cluster that release 0.4.0 has stopped, and refreshes the clone that it has made
// of it. Only the hosts' records say what has to start, and that the clone may be replaced.
func TestStoppedClusterOfFormat4(t *testing.T) {
	t.Parallel()
	former := harness.BuildRelease(t, format4)
	c := harness.StartLab(t, lab.Config{Name: "format-4", Ready: true, Hosts: []string{"db1", "db2", "db3", "backup1"}})
	text := harness.PostponeBackups(string(harness.ReadFile(t, harness.Testdata(t, "clone.yml"))))
	harness.Must(t, c.Describe(t.Context(), former.Binary(), text))
	harness.Must(t, os.Mkdir(c.Dir+"/staging", 0o700))
	harness.Run(t, "init", c.Dir+"/staging/starter.yml").Want(t, 0) // creates its CA
	source, clones := c.Host("db1"), c.Databases()[1:]
	former.Run(t, c, "site.yml")
	harness.AppSQL(t, source, "SET ROLE app; CREATE TABLE stored AS SELECT n, md5(random()::text) FROM "+
		"generate_series(1, 1e5) n; CREATE UNLOGGED TABLE unlogged AS SELECT 7")
	stored := harness.AppSQL(t, source, storedChecksum)
	former.Run(t, c, "backup.yml", "-l", "orders")
	former.Run(t, c, "clone.yml", "-e", "from=orders", "-e", "consent=staging")
	former.Run(t, c, "stop.yml", "-l", "orders")

	run := func(args ...string) harness.Result { return harness.Run(t, append(args, "-i", c.Inventory())...) }
	run("status", "-l", "orders").Want(t, harness.ExitRefused).WantOutput(t, "orders: stopped")
	run("site.yml").Want(t, harness.ExitRefused).WantOutput(t, "pgrun start.yml")
	run("start.yml", "-l", "orders").Want(t, 0)
	harness.AwaitAnswer(t, source, "app", "TABLE unlogged", "7")
	c.Site(t).Want(t, harness.ExitRefused).WantMentions(t, "required: false")
	c.RewriteInventory(t, "members: true}", "members: true, required: false}")
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, 5)
	for _, h := range c.Databases() {
		harness.AwaitAnswer(t, h, "app", storedChecksum, stored)
	}

	harness.AppSQL(t, source, "DELETE FROM stored WHERE n > 10")
	run("backup.yml", "-l", "orders").Want(t, 0)
	run("clone.yml", "-e", "from=orders", "-e", "consent=staging").Want(t, 0)
	for _, h := range clones {
		harness.AwaitAnswer(t, h, "app", "SELECT count(*) FROM stored", "10")
	}
	run("status").Want(t, 0)
}
