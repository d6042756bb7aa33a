package etcd

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

func TestSystemDirectoryIsRefused(t *testing.T) {
	for dir, refused := range map[string]bool{
		"/": true, "/etc": true, "/var": true, "/home": true, "/tmp": true, "/var/lib": true, "/data": false, "/var/lib/etcd/x": false, "/etcd": false,
	} {
		lines := strings.Join(newInventory("data_dir: "+dir).Validate(t, "db1", Name).Lines(), "\n")
		if strings.Contains(lines, "problem: data_dir") != refused {
			t.Errorf("%s: %s", dir, lines)
		}
	}
}

func TestAnotherUsersDirectoryIsRefused(t *testing.T) {
	h := bareHost("3.5.16-4")
	h.Put("/srv/shared/letter", "")
	_, err := newInventory("data_dir: /srv/shared").Apply(t, "db1", Name, h, false)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "/srv/shared on db1 belongs to root and is not empty") {
		t.Errorf("%v", err)
	}
	if stat, _ := h.Lstat(t.Context(), "/srv/shared"); stat.Owner != "root" {
		t.Errorf("it was given to %s", stat.Owner)
	}
}

// Wrong modes and owners are repaired although the contents are right: else any user
// could change how etcd starts.
func TestModesAndOwnersAreRepaired(t *testing.T) {
	s := newSimulator("db1", "db2", "db3")
	h := asMember(t, s, "")
	if steps, err := newInventory("").Apply(t, "db1", Name, h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	places := map[string]modules.Attributes{
		configPath: modules.Root(0o644), dropIn: modules.Root(0o644), "/etc/etcd": modules.Root(0o755), dropInDir: modules.Root(0o755),
		"/var/lib/pgrun/etcd-orders.json": modules.Root(0o644),
		"/var/lib/etcd/orders":            {Owner: "etcd", Group: "etcd", Mode: 0o700},
		"/var/lib/etcd":                   {Owner: "etcd", Group: "etcd", Mode: 0o700},
	}
	for place := range places {
		if err := h.SetAttributes(t.Context(), place, modules.Attributes{Owner: "nobody", Group: "nogroup", Mode: 0o777}); err != nil {
			t.Fatal(err)
		}
	}
	steps, err := newInventory("").Apply(t, "db1", Name, h, false)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	for place, want := range places {
		stat, err := h.Lstat(t.Context(), place)
		if err != nil || stat.Owner != want.Owner || stat.Group != want.Group || stat.Mode.Perm() != want.Mode {
			t.Errorf("%s is %+v, %v", place, stat, err)
		}
	}
	if len(steps.Changed()) != len(places) {
		t.Errorf("the steps are\n%s", steps)
	}
}
