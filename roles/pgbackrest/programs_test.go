package pgbackrest_test

import (
	"slices"
	"strings"
	"testing"
)

// A backup started by an earlier release calls tell-metrics when it ends, and timers can fire at any time.
func TestProgramsChangeOverInPlace(t *testing.T) {
	c, h := newInventory(t, password), newMachine()
	names := []string{"take-backup", "try-backup", "tell-metrics", "tell-missing"}
	for _, name := range names {
		h.Put("/etc/pgbackrest/"+name, "#!/usr/bin/perl\n")
	}
	steps, err := c.Apply(t, "backup1", "pgbackrest", h, false)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	at := func(step string) int { return strings.Index(steps.String(), "changed: "+step) }
	for _, name := range names {
		path := "/etc/pgbackrest/" + name
		order := []int{0, at("program "), at("file /etc/pgbackrest/backups.json"), at("file " + path + " (content differs")}
		want := "\nexec /usr/libexec/pgrun/pgrun __host " + name + ` /etc/pgbackrest/backups.json "$@"` + "\n"
		if !slices.IsSorted(order) || !strings.HasSuffix(h.Content(path), want) {
			t.Errorf("%s: %v\n%s", name, order, h.Content(path))
		}
	}
}
