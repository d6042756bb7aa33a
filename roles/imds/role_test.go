package imds_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const (
	rejecting = "root_only: true"
	proxying  = "{root_only: true, user_role: orders-backups, endpoint: 'http://10.0.0.2:1338'}"
	program   = "/usr/libexec/pgrun/pgrun"
)

func newCluster(section string) roletest.Cluster {
	return roletest.Cluster{Registry: roles.Registry(), Hosts: []roletest.Host{{
		Name: "db1", Address: "10.0.0.11", Groups: []string{"etcd", "postgres"},
		Sections: map[string]string{"imds": section, "pgbackrest": "{cipher_pass: a-password-of-16, " +
			"s3: {bucket: backups, endpoint: s3.example.com, region: eu-west-1, key_type: auto}}"},
	}}}
}

type machine struct {
	*fake.Host
	table string
}

func newMachine() *machine {
	m := &machine{Host: fake.New()}
	m.Offer(fake.Package{Name: "nftables", Version: "1.1.3-1", Units: []string{"nftables"}})
	m.PutDir("/usr/local/sbin", modules.Root(0o755))
	m.Answer(func(c modules.Command) (string, error) {
		if c.Argv[1] == "--file" {
			_, m.table, _ = strings.Cut(string(c.Stdin), "delete table inet pgrun_imds\n")
		} else if m.table == "" {
			return "", fake.Exit(1, "Error: No such file or directory")
		}
		return m.table, nil
	}, "nft")
	return m
}

// converge applies a section twice, and returns the steps of the first run.
func (m *machine) converge(t *testing.T, section string) *roletest.Steps {
	t.Helper()
	steps, err := newCluster(section).Apply(t, "db1", "imds", m.Host, false)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	if again, err := newCluster(section).Apply(t, "db1", "imds", m.Host, false); err != nil || len(again.Changed()) > 0 {
		t.Fatalf("the second run: %v\n%s", err, again)
	}
	return steps
}

func TestApply(t *testing.T) {
	for name, section := range map[string]string{"rejecting": rejecting, "proxying": proxying} {
		m := newMachine()
		if steps, err := newCluster(section).Apply(t, "db1", "imds", m.Host, true); err != nil || m.table != "" {
			t.Fatalf("check mode: %v\n%s", err, steps)
		}
		roletest.Golden(t, name, m.converge(t, section).String())
	}
}

func TestDriftIsRepaired(t *testing.T) {
	m := newMachine()
	m.converge(t, proxying)
	whole := m.table
	m.table = whole[:strings.Index(whole, "ip6 daddr")]
	m.Put("/usr/bin/pgrun", "a newer program")
	if m.converge(t, proxying); m.table != whole || m.Content(program) != "a newer program" {
		t.Errorf("the program is %q, the rules are\n%s", m.Content(program), m.table)
	}
}

// An earlier release has put its binary where the unit names it. The socket stays open meanwhile.
func TestAProxyOfAFormerProgramEnds(t *testing.T) {
	const named = "/usr/local/sbin/pgrun-imds-proxy"
	for _, path := range []string{named, "/usr/bin/pgrun"} {
		m := newMachine()
		m.converge(t, proxying)
		script := m.Content(named)
		if err := m.Job(t.Context(), "pgrun-imds-proxy.service", "start"); err != nil {
			t.Fatal(err)
		}
		if changed := m.converge(t, proxying).Changed(); len(changed) > 0 {
			t.Errorf("a proxy of this program runs, and this has changed: %q", changed)
		}
		m.Put(path, strings.Repeat("another binary", 100), modules.Root(0o755))
		m.ClearLog()
		m.converge(t, proxying)
		if log := m.Log(); m.Content(named) != script || !strings.Contains(script, "exec "+program) ||
			!strings.Contains(log, "job stop pgrun-imds-proxy.service") || strings.Contains(log, ".socket") {
			t.Errorf("%s was another binary:\n%s", path, log)
		}
	}
}

func TestTurningOff(t *testing.T) {
	m := newMachine()
	m.converge(t, proxying)
	m.Put("/run/pgrun-imds/credentials", "{}")
	if m.converge(t, rejecting); strings.Contains(m.table, "redirect") || !strings.Contains(m.table, "reject") {
		t.Errorf("without user_role:\n%s", m.table)
	}
	m.converge(t, "root_only: false")
	left := slices.DeleteFunc(slices.Concat(m.Tree("/etc"), m.Tree("/usr"), m.Tree("/run")), func(path string) bool {
		return !strings.Contains(path, "pgrun-imds") || strings.Contains(path, "pgrun/units")
	})
	if m.table != "" || len(left) > 0 {
		t.Errorf("left: %q\n%s", left, m.table)
	}
}

func TestNotWantedWithoutASection(t *testing.T) {
	c := newCluster("{}")
	if v, _ := c.View(t, "db1", "imds"); runner.Wants(c.Role(t, "db1", "imds"), v) {
		t.Error("the role runs where nobody asked for it")
	}
}

func TestValidate(t *testing.T) {
	for section, want := range map[string]string{
		proxying: "",
		"{root_only: true, user_role: 'arn:aws:iam::123456789012:role/db/backups'}": "",
		"{root_only: true, endpoint: 'http://10.0.0.2/'}":                           "",
		"user_role: backups":                                 "problem: root_only: is missing",
		"{root_only: true, user_role: 'a b'}":                "problem: user_role: ",
		"{root_only: true, endpoint: 'http://imds.example'}": "problem: endpoint: ",
		"{root_only: true, endpoint: '10.0.0.2:80'}":         "problem: endpoint: ",
	} {
		got := strings.Join(newCluster(section).Validate(t, "db1", "imds").Lines(), "\n")
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q, want %q", section, got, want)
		}
	}
}

func TestBackupsByRoleNeedAUserRole(t *testing.T) {
	for section, want := range map[string]bool{rejecting: true, proxying: false, "root_only: false": false, "{}": false} {
		got := strings.Join(newCluster(section).Validate(t, "db1", "pgbackrest").Lines(), "\n")
		if strings.Contains(got, "problem: s3.key_type: is auto, and imds.root_only") != want {
			t.Errorf("%s: %q", section, got)
		}
	}
}
