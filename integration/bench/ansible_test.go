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

// TestBenchAnsible runs one playbook of 50 tasks on two hosts under both programs, in turns. Ansible has
// pipelining on, and keeps its connections between the runs.
func TestBenchAnsible(t *testing.T) {
	f := figures{tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)}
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
	f.line("50 tasks, first run: Ansible, pgrun with its upload", seconds(theirs[0])+", "+seconds(ours[0]), "")
	f.line("  so many times faster", fmt.Sprintf("%.0f", ratio(theirs[0], ours[0])), "")
	f.line("50 tasks, later runs: Ansible", spread(theirs[1:]), "")
	f.line("50 tasks, later runs: pgrun", spread(ours[1:]), "")
	faster := ratio(median(theirs[1:]), median(ours[1:]))
	f.line("  so many times faster (medians)", fmt.Sprintf("%.0f", faster), "at least 20")
}
