//go:build bench

package bench

import (
	"fmt"
	"os"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/twins"
)

// TestBenchAnsible runs a playbook of 50 tasks on two hosts, alternating between Ansible and pgrun. Ansible uses
// pipelining, and keeps its connections open between runs.
func TestBenchAnsible(t *testing.T) {
	f := resultTable{tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)}
	defer f.Flush()
	w := twins.Start(t, "bench")
	took := map[string][]time.Duration{}
	for range 1 + 3 {
		for _, by := range []string{twins.ByAnsible, twins.ByPgrun} {
			p := w.Play(t, by, "everyday/site.yml")
			if p.Code != "0" {
				t.Fatalf("%s exits %s:\n%s", by, p.Code, harness.Tail(p.Output, 2000))
			}
			took[by] = append(took[by], p.Took)
		}
	}
	theirs, ours := took[twins.ByAnsible], took[twins.ByPgrun]
	f.addRow("50 tasks, first run: Ansible, pgrun with its upload", formatSeconds(theirs[0])+", "+formatSeconds(ours[0]),
		"")
	f.addRow("  speedup", fmt.Sprintf("%.0f", durationRatio(theirs[0], ours[0])), "")
	f.addRow("50 tasks, later runs: Ansible", formatSpread(theirs[1:]), "")
	f.addRow("50 tasks, later runs: pgrun", formatSpread(ours[1:]), "")
	f.addRow("  speedup (medians)", fmt.Sprintf("%.0f", durationRatio(median(theirs[1:]), median(ours[1:]))), "")
}
