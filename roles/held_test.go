package roles_test

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// claimedOnly matches what roles claim without putting it on hold on Debian.
var claimedOnly = regexp.MustCompile(`^postgresql-(common|\d+-jit)$|-agents-(base|extra)$`)

// listTopologies returns the examples, and inventories with what no example has.
func listTopologies(t *testing.T) map[string]string {
	const (
		s3  = "pgbackrest: {s3: {bucket: orders}}"
		ca  = "pki: {ca_certificate: a-certificate}"
		one = "etcd: {hosts: {db1: {}}}, postgres: {hosts: {db1: {}}}"
		two = "etcd: {hosts: {db1: {}}}, postgres: {hosts: {db1: {}, db2: {}}}"
	)
	describe := func(vars, groups string) string { return "all: {vars: {" + vars + "}, children: {" + groups + "}}" }
	topologies := map[string]string{
		"S3 and one host":    describe(s3+", "+ca, one),
		"S3 without pki":     describe(s3, two),
		"a shared directory": describe("pgbackrest: {shared_folder: /srv/backups}", two),
		"Grafana":            describe("pgmonitor: {grafana: true}", one+", monitor: {hosts: {mon1: {}}}"),
		"extensions": describe(ca+", cluster: {hardening: cis}, postgres: {packages: [postgresql-17-cron]}",
			one+", backup: {hosts: {backup1: {}}}"),
		"Pacemaker": describe("pacemaker: {virtual_ips: [10.0.0.99], fencing: {agent: fence_ipmilan}}",
			one+", balancers: {hosts: {lb1: {}, lb2: {}}}"),
	}
	for _, name := range playbooks.Examples() {
		text, err := playbooks.Example(name)
		if err != nil {
			t.Fatal(err)
		}
		topologies[name] = strings.ReplaceAll(string(text), "!file ", "")
	}
	return topologies
}

func parseTopology(t *testing.T, text string) roletest.Cluster {
	var problems config.Problems
	inv := inventory.Parse("inventory.yml", []byte(text), &problems)
	if err := problems.Err(); err != nil {
		t.Fatal(err)
	}
	c := roletest.Cluster{Registry: roles.Registry()}
	for i, h := range inv.Hosts {
		sections := map[string]string{}
		for _, entry := range c.Registry {
			if section := h.Section(entry.Name); section != nil {
				encoded, err := config.Encode(section)
				if err != nil {
					t.Fatal(err)
				}
				sections[entry.Name] = encoded
			}
		}
		c.Hosts = append(c.Hosts,
			roletest.Host{Name: h.Name, Address: fmt.Sprint("10.0.0.", i+1), Groups: h.Groups, Sections: sections})
	}
	return c
}

// policyRecorder is a host that notes the packages whose candidates are queried.
type policyRecorder struct {
	*fake.Host
	queried []string
}

func (r *policyRecorder) Query(ctx context.Context, c modules.Command) (*modules.Result, error) {
	if c.Argv[0] == "apt-cache" {
		r.queried = append(r.queried, c.Argv[2:]...)
	}
	return r.Host.Query(ctx, c)
}

// listHeld returns the packages that a host's roles put on hold.
func listHeld(t *testing.T, o *runner.Observer) (held []string) {
	for _, claims := range o.Host.Claims {
		held = append(held, slices.DeleteFunc(slices.Clone(claims.Packages), claimedOnly.MatchString)...)
	}
	installations, err := o.Installations(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range installations {
		if packages, ok := m.(apt.Packages); ok && packages.Hold {
			held = append(held, packages.Names...)
		}
	}
	return held
}

// listUpgraded returns the packages that the host's upgrade actions compare with apt's candidates.
func listUpgraded(t *testing.T, c roletest.Cluster, host string, installed []string) []string {
	h := &policyRecorder{Host: fake.New()}
	for _, name := range installed {
		h.Install(fake.Package{Name: name, Version: "1:98.0", Status: "hold ok installed"})
		h.Offer(fake.Package{Name: name, Version: "1:99.0"})
	}
	for _, claims := range c.Observer(t, host, "etcd", h).Host.Claims {
		if claims.Role == "etcd" && len(claims.Folders) > 0 { // only a member with data is upgraded
			h.Put(claims.Folders[0]+"/member/wal/0.wal", "")
		}
	}
	for _, entry := range c.Registry {
		role := entry.Extended(c.Role(t, host, entry.Name))
		upgrade, has := runner.ActionOf(role, "upgrade")
		if !has {
			continue
		}
		// No service runs here, so an action may fail after it has queried apt.
		switch target, _ := c.Target(t, host, entry.Name, h, true); {
		case !entry.On(target.Host) || !runner.WantsAction(role, "upgrade", target.View):
		case upgrade.Due != nil:
			_, _ = upgrade.Due(t.Context(), target.Observer)
		default:
			_ = upgrade.Do(t.Context(), target)
		}
	}
	return h.queried
}

// Nothing else upgrades a package on hold.
func TestEveryHeldPackageIsUpgraded(t *testing.T) {
	for name, text := range listTopologies(t) {
		t.Run(name, func(t *testing.T) {
			c := parseTopology(t, text)
			for _, host := range c.Hosts {
				held := listHeld(t, c.Observer(t, host.Name, "apt_repo", fake.New()))
				upgraded := listUpgraded(t, c, host.Name, held)
				left := slices.DeleteFunc(slices.Clone(held), func(name string) bool { return slices.Contains(upgraded, name) })
				if len(held) == 0 || len(left) > 0 {
					t.Errorf("%s has %q on hold, and never upgrades %q", host.Name, held, left)
				}
			}
		})
	}
}
