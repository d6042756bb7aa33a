//go:build bench

package bench

import (
	"os"
	"path/filepath"
	"testing"
	"text/tabwriter"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestBenchBundle builds the production example on bare hosts twice: from the mirror, and from a bundle.
func TestBenchBundle(t *testing.T) {
	f := resultTable{tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)}
	defer f.Flush()
	dir := filepath.Join(t.TempDir(), "bundle")
	startProduction := func(t *testing.T) *harness.Cluster {
		names := lab.HostsOf(harness.ReadExample(t, "production"))
		c := harness.StartLab(t, lab.Config{Name: "bench-bundle", Bare: true, Hosts: names})
		useExample(t, c, "production")
		return c
	}
	if !t.Run("mirror", func(t *testing.T) {
		c := startProduction(t)
		mirror := c.Site(t).Want(t, 0).Took
		f.addRow("production from bare hosts, near mirror", formatSeconds(mirror), "")
		made := harness.Run(t, "bundle.yml", "-i", c.Inventory(), "-e", "to="+dir).Want(t, 0)
		f.addRow("bundle.yml for it", formatSeconds(made.Took), "")
	}) {
		return
	}
	c := startProduction(t)
	for _, h := range c.Hosts {
		harness.Must(t, c.CutFromMirrors(t.Context(), h))
	}
	bundled := c.Site(t, "-e", "{apt_repo: {source: bundle, path: "+dir+"}}").Want(t, 0).Took
	f.addRow("production from bare hosts, from the bundle", formatSeconds(bundled), "")
}
