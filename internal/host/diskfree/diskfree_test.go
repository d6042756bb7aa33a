package diskfree

import (
	"slices"
	"testing"
)

func TestParse(t *testing.T) {
	q := Query{Columns: []Column{Size, Free, Inodes, Mount}, Dirs: []string{"/", "/srv/my disk/data"}}
	disks, err := q.Parse("1B-blocks Avail IUse% Mounted on\n  100    7     - /\n20000 300  100% /srv/my disk\n")
	if err != nil {
		t.Fatal(err)
	}
	if want := []Disk{{100, 0, 7, false, "/"}, {20000, 0, 300, true, "/srv/my disk"}}; !slices.Equal(disks, want) {
		t.Errorf("got %v, want %v", disks, want)
	}
	for _, output := range []string{"", "Avail\n", "Avail\n-\n", "Avail\n1\n2\n"} {
		if _, err := Of("/", Free).Parse(output); err == nil {
			t.Errorf("%q is accepted", output)
		}
	}
}
