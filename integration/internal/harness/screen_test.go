package harness

import "testing"

func TestAdviceIsReadBackFromScreen(t *testing.T) {
	for screen, advice := range map[string]string{
		"  Run:\r\n    \x1b[1mpgrun site.yml\x1b[0m\r\n":        "run `pgrun site.yml`",
		"  Run on 10.0.0.1:\n    a; b\n  Then run:\n    c\n":    "run `a; b` on 10.0.0.1, then run `c`",
		"  Run this command on db1, which ends it:\n    a\n":    "run `a` on db1, which ends it",
		"  Wait.\n  This command shows more:\n    pgrun logs\n": "wait; `pgrun logs` shows more",
	} {
		if got := inlineCommands(screen); !hasWords(got, advice) || hasWords(got, advice+" again") {
			t.Errorf("%s is read as:\n%s", advice, got)
		}
	}
}
