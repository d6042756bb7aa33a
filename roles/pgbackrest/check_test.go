package pgbackrest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/aptrepo"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// wantCheckResult fails unless err is a refusal containing want, or both are empty.
func wantCheckResult(t *testing.T, what string, err error, want string) {
	t.Helper()
	switch {
	case err == nil:
		if want != "" {
			t.Errorf("%s passes; want %q", what, want)
		}
	case want == "" || !runner.IsRefused(err) || !strings.Contains(err.Error(), want):
		t.Errorf("%s: %v; want %q", what, err, want)
	}
}

func TestTheChecksRefuseABackupHost(t *testing.T) {
	for name, x := range map[string]struct {
		guest, alone bool
		put          func(*fake.Host)
		want         string
	}{
		"a new host":               {},
		"a guest with its owner":   {guest: true},
		"a guest without packages": {guest: true, alone: true, want: "only owner installs"},
		"a guest below an open folder": {guest: true, want: "users other than root", put: func(h *fake.Host) {
			h.PutDir("/var/lib", modules.Root(0o777))
		}},
		"a guest's foreign configuration": {guest: true, want: "not written by pgrun", put: func(h *fake.Host) {
			h.Put("/etc/pgbackrest-stock/pgbackrest.conf", "[global]\n")
		}},
		"a guest of an old version": {guest: true, want: "needs 2.45 or later", put: func(h *fake.Host) {
			h.Install(fake.Package{Name: "pgbackrest", Version: "2.37-1"})
		}},
		"somebody else's folder": {want: "belongs to root", put: func(h *fake.Host) {
			h.Put("/var/lib/pgbackrest/photos", "")
		}},
		"a repository that is gone": {want: "was initialized earlier", put: func(h *fake.Host) {
			h.Put("/etc/pgbackrest/repository-backup1", "/var/lib/pgbackrest\n")
		}},
		"a disk that is not mounted": {want: "cannot be used", put: func(h *fake.Host) {
			h.Put("/etc/fstab", "/dev/sdb /var/lib/pgbackrest ext4 defaults 0 2\n")
			h.Fail(32, "", "mountpoint")
		}},
	} {
		c, h := newInventory(t, password), newMachine()
		if x.guest {
			c = withGuest(t)
		}
		if x.put != nil {
			x.put(h)
		}
		target, _ := c.Target(t, "backup1", "pgbackrest", h, false)
		target.WithoutOwner = x.alone
		wantCheckResult(t, name, c.Action(t, "backup1", "pgbackrest", "check").Do(t.Context(), target), x.want)
	}
}

// The checks run before apt has the inventory's repository, and only that repository's versions matter.
func TestChecksUseInventoryAptRepo(t *testing.T) {
	dotted := s3("bucket: a.b.c, endpoint: s3.example.com, region: eu, key: k, key_secret: s, style: path")
	for _, x := range []struct{ section, source, offered, want string }{
		{password, "distribution", "2.37-1", "needs 2.45 or later"},
		{password, "distribution", "2.45-1", ""},
		{password, "pgdg", "2.37-1", ""},
		{dotted, "distribution", "2.55.1-1", "needs pgBackRest 2.58 or later"},
		{dotted, "pgdg", "2.55.1-1", ""},
	} {
		h := newMachine()
		h.Offer(fake.Package{Name: "pgbackrest", Version: x.offered})
		o := withSource(newInventory(t, x.section), x.source).Observer(t, "db1", "pgbackrest", h)
		_, err := o.Installations(t.Context())
		wantCheckResult(t, fmt.Sprint(x.source, " ", x.offered), err, x.want)
	}
}

func withSource(c roletest.Cluster, source string) roletest.Cluster {
	c.Registry = append(c.Registry, runner.Entry{Name: aptrepo.Name, New: aptrepo.New})
	c.Hosts[0].Sections[aptrepo.Name] = "source: " + source
	return c
}
