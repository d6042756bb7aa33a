package manual_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/manual"
)

const (
	recap = "RECAP\n  host  changed\n  db1         1\n\ndone: 1 step changed in 2 s\n"
	plan  = "PLAN: what would interrupt a service, in this order\n  db1  stops\n\n"
)

func TestCut(t *testing.T) {
	steps := strings.Repeat("PLAY 1: check\n  3 steps unchanged on 1 host\n\n", 20)
	const change, warning = "  changed    db1  os: created file /etc/x\n", "  db1  look here\n"
	longPlan := "PLAN: in this order\n" + strings.Repeat("  db1  stops\n", 50) + "\n"
	words := strings.Repeat(" word", 21)
	for name, c := range map[string]struct{ output, want string }{
		"nothing":        {"", ""},
		"short":          {"\nPLAY 1: check  \n\n" + recap, "PLAY 1: check\n\n" + recap},
		"not a playbook": {steps, strings.TrimSuffix(steps, "\n")},
		"a plan":         {change + steps + plan + recap, "...\n" + plan + recap},
		"a long plan":    {steps + longPlan + recap, "...\n" + longPlan + recap},
		"only changes":   {steps + change + steps + recap, "...\n" + change + "...\n" + recap},
		"many changes":   {strings.Repeat(change, 50) + "\n" + recap, strings.Repeat(change, 29) + "...\n" + recap},
		"many warnings": {
			steps + plan + "WARNINGS\n" + strings.Repeat(warning, 40) + "\n" + recap,
			"...\n" + plan + "WARNINGS\n" + strings.Repeat(warning, 23) + "...\n\n" + recap,
		},
		"a long line": {
			"REPORT\n  db1 " + words + " `pgrun site.yml` next\n\n" + recap,
			"REPORT\n  db1 " + words + "\n       `pgrun site.yml` next\n\n" + recap,
		},
	} {
		if got := manual.Cut(c.output); got != c.want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, c.want)
		}
	}
}

func TestTheUserIsHidden(t *testing.T) {
	got := manual.HideMachine("CHANGES since revision 1 (2027-01-03 09:40:41 UTC, alice@laptop)\n", "/tmp/x")
	if want := "CHANGES since revision 1 (2027-01-03 09:40:41 UTC, ...)\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTranscriptHidesTheLab(t *testing.T) {
	got := manual.Transcript(
		[]string{"import.yml", "-i", "/tmp/x/inventory.yml", "--extra-vars=a=b", "-e", "c=d e", "--max-outage=0"},
		"\x1b[2Krun `pgrun status -i /tmp/x/inventory.yml`\r\nsee /tmp/x/ca.crt\r\n", "")
	if want := "$ pgrun import.yml -e a=b -e 'c=d e'\nrun `pgrun status`\nsee ca.crt\n"; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
