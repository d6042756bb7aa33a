package docs_test

import (
	"os"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/playbookinfo"
)

func TestGuaranteesNameEveryPlaybookThatDeletes(t *testing.T) {
	page, err := os.ReadFile("playbooks.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(page), "\n### What deletes or loses data\n")
	section, _, _ := strings.Cut(rest, "\n## ")
	for _, group := range playbookinfo.BuiltIns() {
		for _, h := range group.Playbooks {
			if h.Deletes != "nothing" && !strings.Contains(section, "`"+h.Name) {
				t.Errorf("playbooks.md does not list %s, which deletes %s", h.Name, h.Deletes)
			}
		}
	}
}
