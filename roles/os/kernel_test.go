package os

import (
	"slices"
	"testing"
)

// A key that has left os.sysctl would come back at boot from the file of the first release.
func TestTheFormerSysctlFileIsRemoved(t *testing.T) {
	const former = "/etc/sysctl.d/90-pgrun.conf"
	h := newMachine()
	h.Put(former, "vm.max_map_count = 1\n")
	steps, err := newInventory("").Apply(t, "db1", Name, h, false)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	if text := h.Content(former); text != "" {
		t.Errorf("%s still has %q", former, text)
	}
	// A boot between the two steps finds the settings.
	changed := steps.Changed()
	if slices.Index(changed, "file "+former) < slices.Index(changed, "sysctl 99-zz-pgrun") {
		t.Errorf("it is not removed after the new file is written: %q", changed)
	}
}
