//go:build integration

package members

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
	"github.com/pgrun/pgrun/integration/manual"
)

// TestTutorial runs the commands of docs/tutorial.md. In place of make demo and make demo-down, it builds and removes
// the same cluster under another lab name, so that a demo on this machine is left alone.
func TestTutorial(t *testing.T) {
	t.Parallel()
	clone := harness.LabDir(t)
	config := lab.Default()
	config.Name, config.Dir = "tutorial", filepath.Join(clone, ".lab")
	config.Hosts = strings.Fields("db1 db2 db3 lb1 lb2 backup1")
	c := harness.StartLab(t, config)
	inventory := strings.Replace(harness.ReadExample(t, "reference"), "name: reference", "name: demo", 1)
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), c.WithBackupHost(inventory)))
	harness.Must(t, os.Mkdir(filepath.Join(clone, "bin"), 0o700))
	harness.Must(t, os.Symlink(harness.Binary(t), filepath.Join(clone, "bin", "pgrun")))
	harness.Run(t, "site.yml", "-i", c.Inventory()).Want(t, 0).Show(t, "tutorial-build")

	d := &manualUser{Cluster: c, binDir: t.TempDir(), workDir: clone} // the tutorial puts pgrun on the PATH itself
	const page = "tutorial.md"
	for _, task := range manual.Sections(page, string(harness.ReadFile(t, harness.RepoPath(t, "docs", page)))) {
		if !t.Run(task.Title, func(t *testing.T) { d.followTask(t, task) }) {
			return // the later sections depend on this one
		}
	}
	c.CheckHealthy(t)
	if rows := harness.AppSQL(t, c.Leader(t), "SELECT count(*) FROM orders"); rows != "2" {
		t.Errorf("the restored table has %s rows, want 2", rows)
	}
}
