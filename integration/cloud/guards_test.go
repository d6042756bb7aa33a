package cloud

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/lab"
)

func newUnstartedCloud(t *testing.T) *Cloud {
	return &Cloud{
		Lab:     &lab.Lab{Config: lab.Config{Dir: t.TempDir(), Subnet: netip.MustParsePrefix("10.89.7.0/24")}},
		AWS:     &lab.Host{Address: netip.MustParseAddr("10.89.7.11")},
		Regions: []string{"eu-west-1"},
	}
}

func TestBothEndpointsMustBeInTheLab(t *testing.T) {
	c := newUnstartedCloud(t)
	both := c.endpointVars()
	if err := checkEndpoints(both, c.Lab.Subnet); err != nil {
		t.Fatal(err)
	}
	for _, env := range [][]string{
		nil, both[:1], both[1:], {both[0], metadataVariable + "="}, {both[0], both[1], apiVariable + "=http://192.0.2.1"},
	} {
		if checkEndpoints(env, c.Lab.Subnet) == nil {
			t.Errorf("%q passes", env)
		}
	}
}

func TestUserEnvironmentIsNotInherited(t *testing.T) {
	t.Setenv("AWS_PROFILE", "of-the-user")
	t.Setenv("HOME", "/home/of-the-user")
	env, err := newUnstartedCloud(t).Environment()
	if err != nil {
		t.Fatal(err)
	}
	if slices.ContainsFunc(env, func(v string) bool { return strings.Contains(v, "of-the-user") }) {
		t.Errorf("%q", env)
	}
}

func TestBackupsByInstanceRoleAreRefused(t *testing.T) {
	i := Inventory(t.TempDir())
	path := filepath.Join(string(i), "all.yml")
	if err := os.WriteFile(path, []byte("pgbackrest: {s3: {key_type: auto}}\nkey: !ssm /a\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if i.Check() == nil {
		t.Error("key_type: auto passes")
	}
	if err := i.Set("all.yml", "pgbackrest", ""); err != nil {
		t.Fatal(err)
	}
	if err := i.Check(); err != nil {
		t.Error(err)
	}
	if text, _ := os.ReadFile(path); string(text) != "key: !ssm /a\n" {
		t.Errorf("left is %q", text)
	}
}
