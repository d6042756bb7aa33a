package lastrelease

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/docs"
)

func wantValidSite(t *testing.T, inventory string) {
	t.Helper()
	wantAccepted(t, writeProject(t, map[string]string{"inventory.yml": inventory}), "site.yml", "--syntax-check")
}

func TestExampleInventories(t *testing.T) {
	t.Parallel()
	for _, name := range globReleased(t, "playbooks/examples/*.yml") {
		t.Run(name, func(t *testing.T) { wantValidSite(t, readReleased(t, name)) })
	}
}

// The diffs of these pages begin with the README's inventory, and each continues from the one before.
func TestDiffs(t *testing.T) {
	t.Parallel()
	inventory, count := findBlock(t, "README.md", "yaml"), 0
	for _, page := range []string{"maintenance", "hosts", "backups", "certificates", "secrets"} {
		blocks := listBlocks(t, "docs/"+page+".md")
		for i, b := range blocks {
			if b.language != "diff" {
				continue
			}
			count++
			inventory = applyDiff(t, inventory, b)
			if isLastOfChange := i+1 == len(blocks) || blocks[i+1].language != "diff"; isLastOfChange {
				t.Run(b.place, func(t *testing.T) { wantValidSite(t, inventory) })
			}
		}
	}
	wantAtLeast(t, count, 15, "diffs")
}

func applyDiff(t *testing.T, text string, diff block) string {
	t.Helper()
	var before, after string
	for line := range strings.Lines(diff.text) {
		if line[0] != '+' {
			before += line[1:]
		}
		if line[0] != '-' {
			after += line[1:]
		}
	}
	if !strings.Contains(text, before) {
		t.Fatalf("%s does not apply to\n%s", diff.place, text)
	}
	return strings.Replace(text, before, after, 1)
}

var referenceKey = regexp.MustCompile(`(?m)^- \*\*[^*]+\*\*`)

// Most keys appear in no example, but all are in the reference, which is generated from the roles.
func TestKeysOfTheReference(t *testing.T) {
	t.Parallel()
	count := 0
	for _, page := range globReleased(t, "docs/roles/*.md") {
		today, _ := docs.Role(strings.TrimSuffix(path.Base(page), ".md"))
		keys := referenceKey.FindAllString(today, -1)
		for _, key := range referenceKey.FindAllString(readReleased(t, page), -1) {
			count++
			if !slices.Contains(keys, key) {
				t.Errorf("%s: the key %s is gone", page, strings.Trim(key, "-* "))
			}
		}
	}
	wantAtLeast(t, count, 250, "keys")
}
