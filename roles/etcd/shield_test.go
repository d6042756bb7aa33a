package etcd

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// In a container that may not mount, a unit with private directories does not start. A unit that cannot see /home would
// not find data there.
func TestUnitIsHardenedWherePossible(t *testing.T) {
	for _, c := range []struct {
		section   string
		container bool
		want, not []string
	}{
		{"", false, []string{"ProtectSystem=full", "PrivateTmp=yes", "ProtectHome=yes"}, nil},
		{"data_dir: /home/etcd/data", false, []string{"ProtectSystem=full"}, []string{"ProtectHome"}},
		{"", true, nil, []string{"Protect", "Private"}},
	} {
		cluster := newInventory(c.section)
		o := cluster.Observer(t, "db1", Name, fake.New())
		o.Facts.Container = c.container
		text := cluster.Role(t, "db1", Name).(*Role).serviceFor(o.View).DropInFile(o).Content
		for _, want := range append(c.want, "NoNewPrivileges=yes", "CapabilityBoundingSet=\n", "LimitCORE=0") {
			if !strings.Contains(text, want) {
				t.Errorf("%+v: %q is missing:\n%s", c, want, text)
			}
		}
		if slices.ContainsFunc(c.not, func(word string) bool { return strings.Contains(text, "\n"+word) }) {
			t.Errorf("%+v:\n%s", c, text)
		}
	}
}

// The log is read as the user etcd: it could replace the file by a link.
func TestDataIsReadAsUserEtcd(t *testing.T) {
	s := newSimulator("db1", "db2", "db3")
	h := asMember(t, s, "")
	var users []string
	h.Answer(func(c modules.Command) (string, error) {
		users = append(users, c.User)
		return walHead(1, 0xc1), nil
	}, "head")
	if steps, err := newInventory("").Apply(t, "db1", Name, h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	if len(users) == 0 || slices.ContainsFunc(users, func(user string) bool { return user != "etcd" }) {
		t.Errorf("the log was read by %q", users)
	}
}
