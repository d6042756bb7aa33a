package pgbackrest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// New database hosts treat the cluster's empty directory as proof that there are no backups, so it must not be created
// on the wrong disk.
func TestRepositoryDir(t *testing.T) {
	const dir = "/var/lib/pgbackrest/backup/orders"
	for _, x := range []struct {
		name, mark       string
		backups, refused bool
	}{
		{"a new repository", "", false, false},
		{"one in use", "/var/lib/pgbackrest", true, false},
		{"its disk on a new host", "", true, false},
		{"another folder than before", "/srv/backups", false, false},
		{"one that is gone", "/var/lib/pgbackrest", false, true},
	} {
		c, h := newInventory(t, password), newMachine()
		h.PutDir("/var/lib/pgbackrest", modules.Attributes{Owner: "postgres", Group: "postgres", Mode: 0o750})
		if x.mark != "" {
			h.Put("/etc/pgbackrest/repository-backup1", x.mark+"\n")
		}
		if x.backups {
			h.Put(dir+"/backup.info", "")
		}
		_, err := c.Apply(t, "backup1", "pgbackrest", h, false)
		if runner.IsRefused(err) != x.refused || err != nil && !strings.Contains(err.Error(), "mounted") {
			t.Errorf("%s: %v, want refused %t", x.name, err, x.refused)
		}
		for _, path := range []string{dir, "/var/lib/pgbackrest/archive"} {
			if _, err := h.Lstat(t.Context(), path); (err != nil) != x.refused {
				t.Errorf("%s: %s: %v", x.name, path, err)
			}
		}
	}
}

// A new host has no marker for the repository, but its fstab may list the disk.
func TestRepositoryDirNotMounted(t *testing.T) {
	for host, section := range map[string]string{"backup1": "\nfolder: /srv/backups", "db1": "\nshared_folder: /srv/backups"} {
		for state, refused := range map[string]bool{"failed": true, "active": false} {
			c, h := newInventory(t, password+section), newMachine()
			h.SetUnit(modules.Unit{Name: "srv-backups.mount", LoadState: "loaded", ActiveState: state, SourcePath: "/etc/fstab"})
			_, err := c.Apply(t, host, "pgbackrest", h, false)
			if runner.IsRefused(err) != refused || err != nil && !strings.Contains(err.Error(), "systemctl start srv-backups.mount") {
				t.Errorf("%s, %s: %v", host, state, err)
			}
		}
	}
}

// The repository's user can give this name to any directory in the repository, such as lost+found.
func TestRootOwnedDirStays(t *testing.T) {
	c, h := newInventory(t, password), newMachine()
	h.PutDir("/var/lib/pgbackrest", modules.Attributes{Owner: "postgres", Group: "postgres", Mode: 0o750})
	h.PutDir("/var/lib/pgbackrest/backup", modules.Root(0o700))
	if steps, err := c.Apply(t, "backup1", "pgbackrest", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	if stat, err := h.Lstat(t.Context(), "/var/lib/pgbackrest/backup"); err != nil || stat.Owner != "root" {
		t.Errorf("%+v, %v", stat, err)
	}
}

// Two inventories that are given together can give a backup host the name of the wrong cluster.
func TestRepositoryOfAnotherNameIsNotEmpty(t *testing.T) {
	for configured, advisesRemoval := range map[string]bool{"shop": false, "orders": true} {
		c, h := newInventory(t, unscheduled), newMachine()
		runServer(h)
		h.Say(nothing, "pgbackrest", "info")
		h.Put("/etc/pgbackrest/pgbackrest.conf", "\n[global]\n\n["+configured+"]\n")
		h.Put("/etc/pgbackrest/repository-backup1", "/var/lib/pgbackrest\n")
		h.Put("/var/lib/pgbackrest/backup/shop/20261221-010003F/backup.manifest", "")
		show := c.Action(t, "backup1", "pgbackrest", "status").Show
		got := fmt.Sprintf("%+v", runner.AllFindings(show(t.Context(), c.Observer(t, "backup1", "pgbackrest", h))))
		if !strings.Contains(got, "has backups of the cluster shop, and none of orders") ||
			strings.Contains(got, "is empty") || strings.Contains(got, "sudo rm") != advisesRemoval {
			t.Errorf("a host that is set up for %s: %s", configured, got)
		}
	}
}
