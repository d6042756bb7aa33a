package pgbackrest_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// withGuest is a cluster whose backup host uses the machine of another cluster.
func withGuest(t *testing.T) roletest.Cluster {
	t.Helper()
	c := newInventory(t, password+"\nport: 8433\nfolder: /var/lib/pgbackrest-stock")
	c.Name, c.Hosts[2].GuestOf = "stock", "owner"
	for i := range c.Registry {
		c.Registry[i].Guests = true
	}
	return c
}

func TestGuestLeavesTheOwnerAlone(t *testing.T) {
	owner, guest, h := newInventory(t, password), withGuest(t), newMachine()
	if steps, err := owner.Apply(t, "backup1", "pgbackrest", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	steps, err := guest.Apply(t, "backup1", "pgbackrest", h, false)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	owners := regexp.MustCompile(`.*(/(etc|lib|log|spool)/pgbackrest/|/ssl/pgrun/|/run/postgresql/|` +
		`User=postgres|"user": "postgres"|pgrun-backup@).*`)
	if found := owners.FindAllString(steps.String(), -1); found != nil {
		t.Errorf("the guest uses what is the owner's: %q", found)
	}
	for _, action := range []string{"check", "ready"} { // the owner's inventory lacks the guest
		target, _ := owner.Target(t, "backup1", "pgbackrest", h, false)
		if err := owner.Action(t, "backup1", "pgbackrest", action).Do(t.Context(), target); !runner.IsRefused(err) || !strings.Contains(err.Error(), "the cluster stock") {
			t.Errorf("%s: %v", action, err)
		}
	}
	for _, c := range []roletest.Cluster{owner, guest} {
		if steps, err := c.Apply(t, "backup1", "pgbackrest", h, false); err != nil || len(steps.Changed()) > 0 {
			t.Errorf("the second run of %s: %v\n%s", c.Name, err, steps)
		}
	}
}

func TestGuestInstallsNothing(t *testing.T) {
	if _, err := withGuest(t).Apply(t, "backup1", "pgbackrest", newMachine(), false); !runner.IsRefused(err) ||
		!strings.Contains(err.Error(), "only owner installs") {
		t.Error(err)
	}
}

// Another cluster's user could move the repository away and substitute its own.
func TestGuestBelowAnotherUsersDir(t *testing.T) {
	for name, put := range map[string]func(*fake.Host){
		"the owner's": func(h *fake.Host) {
			h.PutDir("/srv/backups", modules.Attributes{Owner: "postgres", Group: "postgres", Mode: 0o755})
		},
		"for its group": func(h *fake.Host) {
			h.PutDir("/srv/backups", modules.Attributes{Owner: "root", Group: "postgres", Mode: 0o775})
		},
		"a link": func(h *fake.Host) { h.PutLink("/srv/backups", "/var/lib/pgbackrest") },
	} {
		guest, h := withGuest(t), newMachine()
		if steps, err := newInventory(t, password).Apply(t, "backup1", "pgbackrest", h, false); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		guest.Hosts[2].Sections["pgbackrest"] = password + "\nport: 8433\nfolder: /srv/backups/of/stock"
		put(h)
		if steps, err := guest.Apply(t, "backup1", "pgbackrest", h, false); !runner.IsRefused(err) || !strings.Contains(err.Error(), "/srv/backups") || len(steps.Changed()) > 0 {
			t.Errorf("%s: %v", name, err)
		}
	}
}
