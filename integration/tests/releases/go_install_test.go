//go:build integration

package releases

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/docker"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestGoInstall installs the last commit as the manual says, with this repository in the place of the public one. The
// binary builds a cluster from a host that has no checkout.
func TestGoInstall(t *testing.T) {
	t.Parallel()
	const module = "github.com/pgrun/pgrun"
	head, err := docker.Run(t.Context(), nil, "git", "rev-parse", "HEAD")
	harness.Must(t, err)
	commit, dir := strings.TrimSpace(head), t.TempDir()
	harness.RunCommand(t, dir, "env", "CGO_ENABLED=0", "GOBIN="+dir,
		"GONOPROXY=github.com/pgrun", "GONOSUMDB=*", "GIT_ALLOW_PROTOCOL=file", "GIT_CONFIG_COUNT=1",
		"GIT_CONFIG_KEY_0=url.file://"+harness.RepoPath(t)+".insteadOf", "GIT_CONFIG_VALUE_0=https://"+module,
		"go", "install", module+"@"+commit)

	c := harness.StartLab(t, lab.Config{Name: "go-install", Ready: true, Hosts: []string{"db1", "lb1", "desk"}})
	d := newWorkstation(t, c)
	d.copyToOpt(t, filepath.Join(dir, "pgrun"))
	d.runSite(t, "/opt/pgrun").Want(t, 0)
	harness.Must(t, harness.WriteThroughPool(t, c.Endpoint(t, 5000)))
	d.runSite(t, "/opt/pgrun").WantUnchanged(t, 2)
}
