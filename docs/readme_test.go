package docs_test

import (
	"slices"
	"strings"
	"testing"
)

// No test runs the README's commands, so its output must come from the tutorial, which one does run.
func TestTheReadmeShowsTheTutorialsOutput(t *testing.T) {
	const block = "(?ms)^```console\n(.*?)^```$"
	captured := strings.Split(strings.Join(listMatches(t, "tutorial.md", block), ""), "\n")
	shown := listMatches(t, "../README.md", block)
	if len(shown) == 0 {
		t.Fatal("the README shows no output")
	}
	for line := range strings.SplitSeq(strings.Join(shown, ""), "\n") {
		if !slices.Contains(captured, line) {
			t.Errorf("the tutorial does not have this line of the README: %s", line)
		}
	}
}
