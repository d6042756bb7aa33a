package datadir_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/host/datadir"
	"github.com/pgrun/pgrun/modules/fake"
)

// systemd has no unit for a new line of fstab until it is reloaded.
func TestUnmountedInFstab(t *testing.T) {
	for _, x := range []struct {
		fstab            string
		mounted, refused bool
	}{
		{"/dev/sdb /srv/backups ext4 defaults 0 2\n", false, true},
		{"\n/dev/sdb\t/srv/ ext4", false, true},
		{"/dev/sdb /srv/backups ext4 defaults 0 2\n", true, false},
		{"  #/dev/sdb /srv/backups ext4 defaults 0 2\n", false, false},
		{"/dev/sdb /srv/back ext4\n/srv/backups /mnt none bind\n/dev/sda / ext4\n", false, false},
	} {
		h := fake.New()
		h.Put("/etc/fstab", x.fstab)
		if x.mounted {
			h.Say("", "mountpoint")
		} else {
			h.Fail(32, "", "mountpoint")
		}
		if why, err := datadir.UnmountedInFstab(t.Context(), h, "/srv/backups"); err != nil ||
			strings.Contains(why, "not mounted") != x.refused {
			t.Errorf("%q, mounted %t: %q, %v", x.fstab, x.mounted, why, err)
		}
	}
}
