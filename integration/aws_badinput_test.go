//go:build integration

package integration

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/cloud"
	"github.com/pgrun/pgrun/integration/cloud/front"
)

// TestEC2BadInput has EC2 list a whole cluster, of which db1 has a machine. Each mistake names its cause, to the
// operator or in that instance's logs, and nothing is founded.
func TestEC2BadInput(t *testing.T) {
	t.Parallel()
	a := openAccount(t, cloud.Config{Name: "ec2-bad", Regions: []string{ireland}})
	a.describe(t)
	a.userData = a.publish(t)
	must(t, a.Put(t.Context(), bootBucket, "pgrun", []byte("#!/bin/sh\ntouch /ran\n")))
	for name, groups := range map[string]string{"db2": server, "db3": server, "lb1": "balancers", "lb2": "balancers"} {
		a.members[name] = a.list(t, a.spec(name, ireland, groups))
	}
	a.launch(t, a.spec("db1", ireland, server))
	for _, step := range []struct {
		name string
		do   func(*testing.T, *account)
	}{
		{"wrong checksum", wrongChecksum},
		{"missing rights of the operator", operatorLacksRights},
		{"two instances with one name", twoWithOneName},
		{"tags that name no group", tagsNameNoGroup},
		{"user data over the limit", userDataTooLarge},
		{"unknown region", unknownRegion},
		{"failing expression", failingExpression},
		{"missing parameter", missingParameter}, // from here on the instance has the right binary
		{"missing rights of the instance", instanceLacksRights},
	} {
		t.Run(step.name, func(t *testing.T) {
			step.do(t, a)
			foundedNothing(t, a.members["db1"])
		})
	}
}

const appParameter = "/pgrun/" + awsCluster + "/app"

// refused runs site.yml, which must end before it contacts a host.
func (a *account) refused(t *testing.T) result {
	t.Helper()
	return a.pgrun(t, "site.yml", "-i", "inventory").want(t, wrongInput)
}

// denying takes a right from everybody until the test ends.
func (a *account) denying(t *testing.T, action string) {
	must(t, a.Inject(t.Context(), front.Faults{Denied: []string{action}}))
	t.Cleanup(func() { must(t, a.Inject(context.Background(), front.Faults{})) })
}

// having gives a key of the inventory a value until the test ends.
func (a *account) having(t *testing.T, file, key, value string) {
	path := filepath.Join(string(a.Inventory()), file)
	before := read(t, path)
	t.Cleanup(func() { write(t, path, string(before)) })
	must(t, a.Inventory().Set(file, key, value))
}

// listing has EC2 list one more instance until the test ends.
func (a *account) listing(t *testing.T, spec cloud.Spec) *cloud.Instance {
	i := a.list(t, spec)
	t.Cleanup(func() { must(t, a.Terminate(context.Background(), i)) })
	return i
}

// failsAgain has db1 make its next attempt now.
func (a *account) failsAgain(t *testing.T, words ...string) {
	t.Helper()
	on(t, a.members["db1"].Host, "systemctl", "restart", "pgrun-build")
	bootFails(t, a.members["db1"], words...)
}

func wrongChecksum(t *testing.T, a *account) {
	db1 := a.members["db1"]
	bootFails(t, db1, "checksum", "s3://"+bootBucket+"/pgrun")
	if found := on(t, db1.Host, "sh", "-c", "ls /ran /usr/local/bin/pgrun 2>/dev/null; true"); found != "" {
		t.Errorf("there is %s", found)
	}
}

func operatorLacksRights(t *testing.T, a *account) {
	a.denying(t, "ec2:DescribeInstances")
	a.refused(t).says(t, "ec2:DescribeInstances").says(t, ireland)
	a.denying(t, "ssm:GetParameter")
	a.refused(t).says(t, "ssm:GetParameter").says(t, appParameter)
}

func twoWithOneName(t *testing.T, a *account) {
	second := a.listing(t, a.spec("db1", ireland, server))
	a.refused(t).says(t, "db1").says(t, a.members["db1"].ID).says(t, second.ID)
}

func tagsNameNoGroup(t *testing.T, a *account) {
	t.Cleanup(func() { must(t, a.Tag(context.Background(), a.members["lb2"])) })
	for tag, cause := range map[string]string{"balancer": `did you mean "balancers"`, "web": "the tags name no group"} {
		wrong := *a.members["lb2"]
		wrong.Groups = tag
		must(t, a.Tag(t.Context(), &wrong))
		a.refused(t).says(t, cause).says(t, wrong.ID).says(t, `pgrun:groups="`+tag+`"`)
	}
}

func userDataTooLarge(t *testing.T, a *account) {
	var noise strings.Builder
	for range 1000 {
		noise.WriteString(rand.Text())
	}
	a.having(t, cloud.ServerVars, "notes", noise.String())
	archive := filepath.Join(a.Lab.Dir, "inventory.tar.gz")
	must(t, os.Remove(archive))
	r := a.pgrun(t, "user-data", "-i", "inventory", "--binary", "s3://"+bootBucket+"/pgrun", "--archive", archive)
	if r.want(t, wrongInput).says(t, "16384"); r.stdout != "" {
		t.Errorf("%d bytes of user data are printed", len(r.stdout))
	}
	if _, err := os.Stat(archive); err == nil {
		t.Error("the archive is written")
	}
}

func unknownRegion(t *testing.T, a *account) {
	a.having(t, cloud.Source, "regions", "[eu-wset-1]")
	a.refused(t).says(t, "eu-wset-1").says(t, cloud.Source+":")
}

func failingExpression(t *testing.T, a *account) {
	a.having(t, cloud.Source, "compose.team", "tags.Team.lower()")
	a.refused(t).says(t, "Team").says(t, cloud.Source+":")
}

func missingParameter(t *testing.T, a *account) {
	must(t, a.DeleteParameter(t.Context(), ireland, appParameter))
	a.refused(t).says(t, appParameter).says(t, "put-secrets")
	must(t, a.Put(t.Context(), bootBucket, "pgrun", read(t, binary(t))))
	a.failsAgain(t, appParameter, "put-secrets")
}

func instanceLacksRights(t *testing.T, a *account) {
	for action, resource := range map[string]string{
		"ec2:DescribeInstances": ireland, "ssm:GetParameter": appParameter, "s3:GetObject": bootBucket + "/inventory.tar.gz",
	} {
		a.denying(t, action)
		a.failsAgain(t, action, resource)
	}
	on(t, a.members["db1"].Host, "rm", "/usr/local/bin/pgrun")
	a.denying(t, "s3:GetObject")
	a.failsAgain(t, "s3:GetObject", bootBucket+"/pgrun")
}
