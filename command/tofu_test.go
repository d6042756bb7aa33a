package command

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/pgrun/pgrun/command/internal/scaffold"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/roles"
)

const (
	threeRegions = "eu-west-1,eu-central-1,eu-north-1"
	withStandby  = "eu-west-1,eu-central-1 --standby orders-dr"

	awsServices = "inventory/group_vars/all/services.yml"
	awsKey      = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB alice"
	awsKeys     = "os:\n  ssh_keys: [" + awsKey + "]\n"
)

// awsDir returns a directory as docs/aws.md describes it before tofu apply.
func awsDir(t *testing.T, regions string) (string, scaffold.AWSCluster) {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../examples/aws")); err != nil {
		t.Fatal(err)
	}
	regions, standby, _ := strings.Cut(regions, " --standby ")
	cluster, err := scaffold.NewAWSCluster("orders", regions)
	if err != nil {
		t.Fatal(err)
	}
	if standby != "" {
		if cluster, err = cluster.WithStandby(standby); err != nil {
			t.Fatal(err)
		}
	}
	if err := cluster.Write(t.Output(), dir, []byte("{}")); err != nil {
		t.Fatal(err)
	}
	settingVariable(`github_repository = "acme/db"`)(t, dir)
	replaceIn(t, dir, awsServices, "# os:\n#   ssh_keys: [ssh-ed25519 AAAA... you@example.com]\n", awsKeys)
	noError(t, os.WriteFile(filepath.Join(dir, "pgrun-linux-amd64"), []byte("a program"), 0o755))
	packInventory(t, dir)
	return dir, cluster
}

// packInventory writes the files of pgrun user-data, for the binary in the directory.
func packInventory(t *testing.T, dir string) {
	t.Helper()
	out, err := os.Create(filepath.Join(dir, "user-data.yml"))
	noError(t, err)
	defer out.Close()
	p := &program{stdout: out, stderr: os.Stderr, registry: roles.Registry()}
	inv := inventory.LoadWith(t.Context(), unlistedOptions([]string{dir + "/inventory"}), &config.Problems{})
	bundle, err := p.collectFiles(t.Context(), inv, true)
	noError(t, err)
	sum := fmt.Sprintf("%x", sha256.Sum256([]byte(readText(t, dir+"/pgrun-linux-amd64"))))
	data := userData{Binaries: []binary{{Arch: "amd64", Sum: sum}}, Updates: "s3://boot/inventory.tar.gz"}
	noError(t, p.writeUserData(data, bundle, dir+"/inventory.tar.gz"))
}

func replaceIn(t *testing.T, dir, name, old, with string) {
	t.Helper()
	path := filepath.Join(dir, name)
	text := readText(t, path)
	if !strings.Contains(text, old) {
		t.Fatalf("%s has no %q", name, old)
	}
	if err := os.WriteFile(path, []byte(strings.Replace(text, old, with, 1)), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestOpenTofuCodeEvaluatesWithWhatInitWrites(t *testing.T) {
	for regions, want := range map[string]string{
		"eu-west-1":              "5 instances, 3 volumes, 1 NLBs, 0 peerings",
		"eu-west-1,eu-central-1": "5 instances, 3 volumes, 2 NLBs, 1 peerings",
		threeRegions:             "7 instances, 4 volumes, 2 NLBs, 3 peerings",
		withStandby:              "10 instances, 6 volumes, 2 NLBs, 1 peerings",
	} {
		t.Run(regions, func(t *testing.T) {
			dir, _ := awsDir(t, regions)
			settingVariable(`alarm_email = "dba@example.com"`)(t, dir)
			m := openTofu(t, dir)
			if m.plan(); m.unmet != nil {
				t.Error(m.unmet)
			}
			n := func(name string) int { return m.value(name).LengthInt() }
			got := fmt.Sprintf("%d instances, %d volumes, %d NLBs, %d peerings", n("aws_instance.member"),
				n("aws_ebs_volume.data"), n("aws_lb.main"), n("aws_vpc_peering_connection.main"))
			if got != want {
				t.Errorf("%s, want %s", got, want)
			}
		})
	}
}

func TestOpenTofuCodeHasNothingUnused(t *testing.T) {
	dir, _ := awsDir(t, threeRegions)
	m := openTofu(t, dir)
	m.blocks = slices.DeleteFunc(m.blocks, func(b *hclsyntax.Block) bool { return b.Type == "variable" })
	m.plan()
	for name := range m.named {
		kind, _, _ := strings.Cut(name, ".")
		if _, used := m.values[name]; !used && slices.Contains([]string{"var", "local", "data"}, kind) {
			t.Errorf("%s is not used", name)
		}
	}
}

func TestOpenTofuRefusesAnInventoryThatDisagrees(t *testing.T) {
	const cluster = "inventory/group_vars/all/cluster.yml"
	for _, c := range []struct{ file, old, with, want string }{
		{cluster, "postgres: 4", "postgres: 5", "cluster.expected"},
		{cluster, ", 10.30.0.0/16", "", "cluster.networks"},
		{cluster, "orders", "other", "tag:pgrun:cluster"},
		{"inventory/aws_ec2.yml", ", eu-north-1", "", "the same regions"},
	} {
		dir, _ := awsDir(t, threeRegions)
		replaceIn(t, dir, c.file, c.old, c.with)
		replaceIn(t, dir, "cluster.auto.tfvars", "github_repository", "# github_repository")
		packInventory(t, dir)
		m := openTofu(t, dir)
		if m.plan(); len(m.unmet) != 1 || !strings.Contains(m.unmet[0], c.want) {
			t.Errorf("%q for %q: %q", c.with, c.old, m.unmet)
		}
	}
}

func TestOpenTofuHoldsAStandbyToItsOwnInventory(t *testing.T) {
	for _, c := range []struct{ file, old, with, want string }{
		{"inventory/group_vars/all/cluster.yml", "postgres: 3", "postgres: 6", "cluster.expected"},
		{"inventory/group_vars/standby/cluster.yml", "balancers: 2", "balancers: 1", "cluster.expected"},
		{"inventory/aws_ec2.yml", "== 'eu-central-1'", "== 'eu-west-1'", "var.standby_region"},
		{"cluster.auto.tfvars", "standby_region", "# standby_region", "var.standby_region"},
	} {
		dir, _ := awsDir(t, withStandby)
		replaceIn(t, dir, c.file, c.old, c.with)
		m := openTofu(t, dir)
		if m.plan(); !strings.Contains(strings.Join(m.unmet, "\n"), c.want) {
			t.Errorf("%q for %q: %q", c.with, c.old, m.unmet)
		}
	}
}

func TestClientsOfAStandbyNameBothClusters(t *testing.T) {
	dir, _ := awsDir(t, withStandby)
	m := openTofu(t, dir)
	if n := m.value("aws_route53_record.nearest").LengthInt(); n > 0 {
		t.Errorf("%d records lead to the nearest side, which may take no writes", n)
	}
	at := slices.IndexFunc(m.blocks, func(b *hclsyntax.Block) bool {
		return b.Type == "output" && b.Labels[0] == "database"
	})
	const want = "@eu-central-1.orders.internal:6432,eu-west-1.orders.internal:6432/app?target_session_attrs=read-write"
	if got := m.eval(m.blocks[at].Body.Attributes["value"].Expr, nil).AsString(); !strings.Contains(got, want) {
		t.Error(got)
	}
}
