//go:build integration

package aws

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/cloud"
	"github.com/pgrun/pgrun/integration/cloud/front"
	"github.com/pgrun/pgrun/integration/internal/awslab"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

// TestEC2BadInput lists a whole cluster in EC2, but only db1 has a machine. Each mistake must be reported with its
// cause, to the operator or in that instance's logs, and nothing may be bootstrapped.
func TestEC2BadInput(t *testing.T) {
	t.Parallel()
	a := awslab.Open(t, cloud.Config{Name: "ec2-bad", Regions: []string{awslab.Ireland}})
	a.WriteInventory(t)
	a.UserData = a.Publish(t)
	harness.Must(t, a.Put(t.Context(), awslab.BootBucket, "pgrun", []byte("#!/bin/sh\ntouch /ran\n")))
	for name, groups := range map[string]string{"db2": awslab.Server, "db3": awslab.Server, "lb1": "balancers",
		"lb2": "balancers"} {
		a.Members[name] = a.ListInstance(t, a.Spec(name, awslab.Ireland, groups))
	}
	a.LaunchMembers(t, a.Spec("db1", awslab.Ireland, awslab.Server))
	for _, step := range []struct {
		name string
		do   func(*testing.T, *awslab.Account)
	}{
		{"wrong checksum", wrongChecksum},
		{"missing permissions of the operator", operatorLacksPermissions},
		{"two instances with one name", duplicateName},
		{"tags that name no group", tagsNameNoGroup},
		{"user data over the limit", userDataTooLarge},
		{"unknown region", unknownRegion},
		{"failing expression", failingExpression},
		{"missing parameter", missingParameter}, // from here on the instance has the right binary
		{"missing permissions of the instance", instanceLacksPermissions},
	} {
		t.Run(step.name, func(t *testing.T) {
			step.do(t, a)
			awslab.CheckNotBootstrapped(t, a.Members["db1"])
		})
	}
}

const appParameter = "/pgrun/" + awslab.ClusterName + "/app"

// wantSiteRefused runs site.yml, which must fail before it contacts a host.
func wantSiteRefused(t *testing.T, a *awslab.Account) harness.Result {
	t.Helper()
	return a.Run(t, "site.yml", "-i", "inventory").Want(t, harness.ExitBadInput)
}

// denyAction denies an IAM action to all callers until the test ends.
func denyAction(t *testing.T, a *awslab.Account, action string) {
	harness.Must(t, a.Inject(t.Context(), front.Faults{Denied: []string{action}}))
	t.Cleanup(func() { harness.Must(t, a.Inject(context.Background(), front.Faults{})) })
}

// overrideInventoryKey sets an inventory key until the test ends.
func overrideInventoryKey(t *testing.T, a *awslab.Account, file, key, value string) {
	path := filepath.Join(string(a.Inventory()), file)
	before := harness.ReadFile(t, path)
	t.Cleanup(func() { harness.WriteFile(t, path, string(before)) })
	harness.Must(t, a.Inventory().Set(file, key, value))
}

// addListedInstance adds an instance to EC2's list until the test ends.
func addListedInstance(t *testing.T, a *awslab.Account, spec cloud.Spec) *cloud.Instance {
	i := a.ListInstance(t, spec)
	t.Cleanup(func() { harness.Must(t, a.Terminate(context.Background(), i)) })
	return i
}

// triggerNextAttempt starts db1's next boot attempt now, and expects it to fail with these words.
func triggerNextAttempt(t *testing.T, a *awslab.Account, words ...string) {
	t.Helper()
	harness.Exec(t, a.Members["db1"].Host, "systemctl", "restart", "pgrun-build")
	awaitBootFailure(t, a.Members["db1"], words...)
}

func wrongChecksum(t *testing.T, a *awslab.Account) {
	db1 := a.Members["db1"]
	awaitBootFailure(t, db1, "checksum", "s3://"+awslab.BootBucket+"/pgrun")
	if found := harness.Exec(t, db1.Host, "sh", "-c", "ls /ran /usr/local/bin/pgrun 2>/dev/null; true"); found != "" {
		t.Errorf("there is %s", found)
	}
}

func operatorLacksPermissions(t *testing.T, a *awslab.Account) {
	denyAction(t, a, "ec2:DescribeInstances")
	wantSiteRefused(t, a).WantOutput(t, "ec2:DescribeInstances").WantOutput(t, awslab.Ireland)
	denyAction(t, a, "ssm:GetParameter")
	wantSiteRefused(t, a).WantOutput(t, "ssm:GetParameter").WantOutput(t, appParameter)
}

func duplicateName(t *testing.T, a *awslab.Account) {
	second := addListedInstance(t, a, a.Spec("db1", awslab.Ireland, awslab.Server))
	wantSiteRefused(t, a).WantOutput(t, "db1").WantOutput(t, a.Members["db1"].ID).WantOutput(t, second.ID)
}

func tagsNameNoGroup(t *testing.T, a *awslab.Account) {
	t.Cleanup(func() { harness.Must(t, a.Tag(context.Background(), a.Members["lb2"])) })
	for tag, cause := range map[string]string{"balancer": `did you mean "balancers"`, "web": "the tags name no group"} {
		wrong := *a.Members["lb2"]
		wrong.Groups = tag
		harness.Must(t, a.Tag(t.Context(), &wrong))
		wantSiteRefused(t, a).WantOutput(t, cause).WantOutput(t, wrong.ID).WantOutput(t, `pgrun:groups="`+tag+`"`)
	}
}

func userDataTooLarge(t *testing.T, a *awslab.Account) {
	var noise strings.Builder
	for range 1000 {
		noise.WriteString(rand.Text())
	}
	overrideInventoryKey(t, a, cloud.ServerVars, "notes", noise.String())
	archive := filepath.Join(a.Lab.Dir, "inventory.tar.gz")
	harness.Must(t, os.Remove(archive))
	r := a.Run(t, "user-data", "-i", "inventory", "--binary", "s3://"+awslab.BootBucket+"/pgrun", "--archive", archive)
	if r.Want(t, harness.ExitBadInput).WantOutput(t, "16384"); r.Stdout != "" {
		t.Errorf("%d bytes of user data are printed", len(r.Stdout))
	}
	if _, err := os.Stat(archive); err == nil {
		t.Error("the archive is written")
	}
}

func unknownRegion(t *testing.T, a *awslab.Account) {
	overrideInventoryKey(t, a, cloud.Source, "regions", "[eu-wset-1]")
	wantSiteRefused(t, a).WantOutput(t, "eu-wset-1").WantOutput(t, cloud.Source+":")
}

func failingExpression(t *testing.T, a *awslab.Account) {
	overrideInventoryKey(t, a, cloud.Source, "compose.team", "tags.Team.lower()")
	wantSiteRefused(t, a).WantOutput(t, "Team").WantOutput(t, cloud.Source+":")
}

func missingParameter(t *testing.T, a *awslab.Account) {
	harness.Must(t, a.DeleteParameter(t.Context(), awslab.Ireland, appParameter))
	wantSiteRefused(t, a).WantOutput(t, appParameter).WantOutput(t, "put-secrets")
	harness.Must(t, a.Put(t.Context(), awslab.BootBucket, "pgrun", harness.ReadFile(t, harness.Binary(t))))
	triggerNextAttempt(t, a, appParameter, "put-secrets")
}

func instanceLacksPermissions(t *testing.T, a *awslab.Account) {
	for action, resource := range map[string]string{
		"ec2:DescribeInstances": awslab.Ireland, "ssm:GetParameter": appParameter, "s3:GetObject": awslab.BootBucket +
			"/inventory.tar.gz",
	} {
		denyAction(t, a, action)
		triggerNextAttempt(t, a, action, resource)
	}
	harness.Exec(t, a.Members["db1"].Host, "rm", "/usr/local/bin/pgrun")
	denyAction(t, a, "s3:GetObject")
	triggerNextAttempt(t, a, "s3:GetObject", awslab.BootBucket+"/pgrun")
}
