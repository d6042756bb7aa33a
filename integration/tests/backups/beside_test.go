//go:build integration

package backups

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/lab"
)

var recoveryCommands = regexp.MustCompile(
	"(?s)to recover a table:\\s+`ssh backup1 ([^\n]*) \\| ssh db1 '([^\n]*)'`\n" +
		".*with its owner's password:\\s+`ssh -t db1 (pg_restore [^\n]*)`")

// TestCopyBeside recovers a dropped table with the commands that restore-copy.yml prints. Later writes are kept, and a
// restore test can run while the copy exists.
func TestCopyBeside(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "beside", Ready: true, Hosts: []string{"db1", "backup1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), slowlab.OneMemberInventory))
	c.Site(t).Want(t, 0)
	db, backup := c.Host("db1"), c.Host("backup1")
	harness.AppSQL(t, db, "CREATE TABLE invoices (id serial PRIMARY KEY, what text); ALTER TABLE invoices OWNER TO "+
		"app; INSERT INTO invoices (what) SELECT 'row ' || g FROM generate_series(1, 5000) AS g")
	const rows = "SELECT count(*), md5(string_agg(i::text, ',' ORDER BY id)) FROM invoices AS i"
	before := harness.AppSQL(t, db, rows)
	moment := time.Now()
	harness.AppSQL(t, db, "DROP TABLE invoices; CREATE TABLE later AS SELECT 1 AS id")

	made := harness.Run(t, "restore-copy.yml", "-i", c.Inventory(), "-e", harness.TimeTarget(moment)).Want(t, 0)
	typed := recoveryCommands.FindStringSubmatch(made.Stdout)
	if typed == nil {
		t.Fatalf("the output does not show how to recover a table:\n%s", made.Stdout)
	}
	for i := range typed {
		typed[i] = strings.NewReplacer("TABLE", "invoices", "DATABASE", "app", "OWNER", "app").Replace(typed[i])
	}
	password, err := c.Secret("app")
	harness.Must(t, err)
	dump := harness.Exec(t, backup, "sh", "-c", typed[1]+" | base64")
	_, err = db.Feed(t.Context(), strings.NewReader(dump+"\n"), "sh", "-c", "cd /root; base64 --decode | ("+typed[2]+")")
	harness.Must(t, err)
	harness.Exec(t, db, "sh", "-c", "cd /root; PGPASSWORD='"+password+"' "+typed[3])
	if after := harness.AppSQL(t, db, rows); after != before ||
		harness.AppSQL(t, db, "SELECT count(*) FROM later") != "1" {
		t.Errorf("the table has %s, and had %s", after, before)
	}

	harness.Run(t, "restore-copy.yml", "-i", c.Inventory(), "-e", "latest=true").Want(t, harness.ExitRefused).WantOutput(t,
		"-e end=true")
	harness.Run(t, "backup-verify.yml", "-i", c.Inventory()).Want(t, 0)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	harness.Run(t, "restore-copy.yml", "-i", c.Inventory(), "-e", "end=true").Want(t, 0)
	if left := harness.Exec(t, backup, "ls", "/var/lib/pgbackrest"); strings.Contains(left, "copy") {
		t.Errorf("left over: %s", left)
	}
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)
}
