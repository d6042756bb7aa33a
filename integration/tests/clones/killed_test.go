//go:build integration

package clones

import (
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestCloneFromS3Killed clones from an encrypted bucket to one host that has no backups, another locale and at first
// too little disk. The controller is killed on both sides of the point of no return.
func TestCloneFromS3Killed(t *testing.T) {
	t.Parallel()
	programs := harness.BuildGateway(t)
	p := startPair(t, lab.Config{Name: "clone-s3", Ready: true, Hosts: []string{"db1", "db2"}}, "clone-s3.yml")
	clone := p.Host("db2")
	p.ServeBucket(t, p.source, programs)
	p.RewriteInventory(t, "STORAGE", p.source.Container())
	harness.Exec(t, clone, "mount", "-t", "tmpfs", "-o", "size=20g,mode=755,uid=postgres,gid=postgres", "tmpfs",
		"/var/lib/postgresql")
	p.runClone(t).Want(t, harness.ExitRefused).WantOutput(t, "run site.yml for staging")
	p.Site(t).Want(t, 0)
	harness.AppSQL(t, p.source, "CREATE TABLE kept AS SELECT generate_series(1, 100000) n")
	p.archiveWAL(t)
	files := listChecksums(t, p.source, "/srv/s3")

	harness.Exec(t, clone, "mount", "-o", "remount,size=500m", "/var/lib/postgresql")
	p.runClone(t).Want(t, harness.ExitRefused).WantOutput(t, "attach a bigger disk")
	harness.Exec(t, clone, "mount", "-o", "remount,size=20g", "/var/lib/postgresql")

	killAt := func(points ...string) {
		for _, at := range points {
			k := &harness.Killer{Hit: map[string]bool{}, Only: at}
			r, killed := k.Run(t, true, p.cloneArgs()...)
			if killed == "" {
				r.Want(t, 0)
				t.Fatalf("not killed at %q", at)
			}
			t.Logf("killed after %3.0f s: %s", r.Took.Seconds(), killed)
			p.AwaitUnlocked(t)
		}
	}
	killAt("the clone's configuration ends", "new system identifier ends", "members stop ends")
	p.Site(t, "-l", "staging").Want(t, harness.ExitRefused).WantOutput(t, "run clone.yml again")
	killAt("restored data in", "the old data is deleted ends")
	p.runClone(t).Want(t, 0)

	harness.AwaitAnswer(t, clone, "app", "SELECT count(*) FROM kept", "100000")
	checkNothingLeft(t, clone)
	checkOnlyWALAdded(t, files, listChecksums(t, p.source, "/srv/s3"))
	p.Site(t).WantUnchanged(t, 2)
	harness.SQL(t, clone, harness.FindSQL(t, "clones.md", "DROP ROLE"))
	p.runClone(t, "-e", "consent=staging").Want(t, harness.ExitRefused).WantOutput(t, "neither empty nor a clone")
}
