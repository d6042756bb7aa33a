package command

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/command/internal/scaffold"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/aws/awstest"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/internal/run/openssh"
	"github.com/pgrun/pgrun/inventory"
)

// serveEC2 serves an EC2 that has the instances of a cluster, tagged as examples/aws tags them.
func serveEC2(t *testing.T, cluster scaffold.AWSCluster) {
	t.Helper()
	ec2 := &awstest.EC2{}
	awstest.Serve(t, ec2)
	for r, region := range cluster.Regions {
		for i, instance := range region.Instances {
			ec2.Put(awstest.Instance{
				ID: fmt.Sprintf("i-%d%d", r, i), Region: region.Name, Address: fmt.Sprintf("10.%d.0.%d", 10*(r+1), 10+i),
				Tags: map[string]string{
					"Name": instance.Name, "pgrun:cluster": cluster.Name, "pgrun:groups": strings.Join(instance.Groups, ","),
				},
			})
		}
	}
}

func TestInventoryOfInitForAWSHasNoProblems(t *testing.T) {
	for _, regions := range []string{"eu-west-1", "eu-west-1,eu-central-1", threeRegions, withStandby} {
		t.Run(regions, func(t *testing.T) {
			dir, cluster := awsDir(t, regions)
			serveEC2(t, cluster)
			var stderr bytes.Buffer
			check := exec.Command("pgrun", "site.yml", "-i", "inventory", "--syntax-check")
			check.Dir, check.Stderr = dir, &stderr
			if err := check.Run(); err != nil {
				t.Error(err)
			}
			if stderr.Len() > 0 {
				t.Error(&stderr)
			}
		})
	}
}

func TestTheWorkflowChecksValuesBeforeNewInstancesRun(t *testing.T) {
	workflow := readText(t, "../examples/aws/.github/workflows/tofu.yml")
	line := regexp.MustCompile(`pgrun-linux-amd64 (site\.yml .*\\\n.*)`).FindStringSubmatch(workflow)
	if line == nil {
		t.Fatal("the workflow does not check the inventory")
	}
	dir, cluster := awsDir(t, "eu-west-1")
	serveEC2(t, cluster)
	check := func() ([]byte, error) {
		cmd := exec.Command("sh", "-c", "pgrun "+line[1])
		cmd.Dir = dir
		return cmd.CombinedOutput()
	}
	const file = "inventory/group_vars/all/cluster.yml"
	replaceIn(t, dir, file, "postgres: 3", "postgres: 4")
	if out, err := check(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
	replaceIn(t, dir, file, "  expected:", "  restarts: never\n  expected:")
	if out, _ := check(); !bytes.Contains(out, []byte("neither allow nor postpone")) {
		t.Errorf("a wrong value passes: %s", out)
	}
}

func TestTheSecondRegionIsTheStandbyCluster(t *testing.T) {
	dir, cluster := awsDir(t, withStandby)
	serveEC2(t, cluster)
	problems := &config.Problems{}
	var standby []string
	for _, h := range inventory.LoadBeside(dir, []string{filepath.Join(dir, "inventory")}, nil, problems).Hosts {
		if _, name := yamlnode.Get(h.Section("cluster"), "name"); name.Value == "orders-dr" {
			standby = append(standby, h.Name)
		}
	}
	if err := problems.Err(); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(standby, " "); got != "db4 db5 db6 lb3 lb4" {
		t.Error(got)
	}
}

func TestInventoryOfInitFitsIntoUserData(t *testing.T) {
	for _, regions := range []string{threeRegions, withStandby} {
		t.Run(regions, func(t *testing.T) { packUserData(t, regions) })
	}
}

func packUserData(t *testing.T, regions string) {
	dir, _ := awsDir(t, regions)
	awstest.Serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("AWS was asked") }))
	pack := exec.Command("pgrun", "user-data", "-i", "inventory", "--binary", "s3://boot/pgrun-linux-{arch}",
		"--updates", "s3://boot/inventory.tar.gz", "--archive", "inventory.tar.gz")
	pack.Dir, pack.Stderr = dir, t.Output()
	text, err := pack.Output()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "user-data.yml"), text, 0o644); err != nil {
		t.Fatal(err)
	}
	merged := openTofu(t, dir).value("local.cloud_config").GetAttr("lb1").GoString()
	for _, want := range []string{"/usr/local/sbin/pgrun-build", "enable pgrun-build.service", "install-agents"} {
		if !strings.Contains(merged, want) {
			t.Errorf("user_data.tf has lost %s", want)
		}
	}
}

func TestPushesGoThroughSessionManagerOfTheInstancesRegion(t *testing.T) {
	dir, cluster := awsDir(t, threeRegions)
	serveEC2(t, cluster)
	problems := &config.Problems{}
	inv := inventory.LoadBeside(dir, []string{filepath.Join(dir, "inventory")}, nil, problems)
	var commands []string
	for _, h := range inv.Hosts {
		target, err := openssh.Resolver{}.Resolve(inv.Connection(h, problems), h.Name)
		if err != nil {
			t.Fatal(err)
		}
		commands = append(commands, h.Name+": "+target.Command)
	}
	if err := problems.Err(); err != nil {
		t.Fatal(err)
	}
	const want = "db4: aws ssm start-session --region eu-central-1 --target i-11 " +
		"--document-name AWS-StartSSHSession --parameters portNumber=22"
	if got := strings.Join(commands, "\n"); !strings.Contains(got, want) {
		t.Errorf("no %q in\n%s", want, got)
	}
}
