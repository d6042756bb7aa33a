//go:build integration

package aws

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/cloud"
	"github.com/pgrun/pgrun/integration/cloud/front"
	"github.com/pgrun/pgrun/integration/internal/awslab"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

// TestEC2Inventory compares how pgrun and Ansible's plugin read an aws_ec2 file, and then injects API failures.
func TestEC2Inventory(t *testing.T) {
	t.Parallel()
	a := awslab.Open(t, cloud.Config{Name: "ec2", Regions: []string{awslab.Ireland, awslab.Frankfurt}, Ansible: true})
	addSampleInstances(t, a)
	want := compareWithAnsibleInventory(t, a)
	if hosts := strings.Count(strings.Join(want, "\n"), "host "); hosts != 8 {
		t.Fatalf("Ansible lists %d hosts:\n%s", hosts, strings.Join(want, "\n"))
	}
	lists := func(t *testing.T, faults front.Faults) (harness.Result, front.Counts) {
		harness.Must(t, a.Inject(t.Context(), faults))
		r := a.Run(t, "inventory", "-i", "compared", "--list").Want(t, 0)
		if got := parseListing(t, r.Stdout); !slices.Equal(got, want) {
			t.Errorf("pgrun lists\n%s\n\nAnsible lists\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		injected, err := a.Struck(t.Context())
		harness.Must(t, err)
		return r, injected
	}
	t.Run("as Ansible", func(t *testing.T) { lists(t, front.Faults{}) })
	t.Run("throttled, with empty pages", func(t *testing.T) {
		r, injected := lists(t, front.Faults{Throttled: 5, EmptyPages: true})
		if injected.Throttled != 5 || injected.EmptyPages < 4 || strings.Contains(r.Stderr, "RequestLimitExceeded") {
			t.Errorf("faults: %+v\n%s", injected, r.Stderr)
		}
	})
	t.Run("cached response in an outage", func(t *testing.T) {
		before := a.Run(t, "inventory", "-i", "compared", "--graph").Want(t, 0).WantOutput(t, "db3")
		harness.Must(t, a.Inject(t.Context(), front.Faults{Outage: true}))
		r := a.Run(t, "inventory", "-i", "compared", "--graph").Want(t, 0).WantOutput(t, "Unavailable")
		if r.Stdout != before.Stdout {
			t.Errorf("it was\n%s\nand is\n%s", before.Stdout, r.Stdout)
		}
	})
	t.Run("status in an outage", func(t *testing.T) { checkStatusInOutage(t, a) })
}

// addSampleInstances adds instances to EC2 that the keys of the file select, rename or exclude.
func addSampleInstances(t *testing.T, a *awslab.Account) {
	type tags = map[string]string
	for _, spec := range []cloud.Spec{
		{Name: "db1", Region: awslab.Ireland, Groups: awslab.Server, Cluster: "second", Tags: tags{"Team": "shop & pay"}},
		{Name: "db2", Region: awslab.Ireland, Groups: awslab.Server, Cluster: "second"},
		{Name: "db3", Region: awslab.Frankfurt, Groups: awslab.Server, Cluster: "second"},
		{Name: "lb1", Region: awslab.Ireland, Groups: "balancers", Cluster: "second"},
		{Name: "lb2", Region: awslab.Frankfurt, Groups: "balancers", Cluster: "second", Tags: tags{"Alias": "door"}},
		{Region: awslab.Ireland, Groups: "etcd", Cluster: "second"},
		{Name: "guest", Region: awslab.Frankfurt, Groups: "monitor", Cluster: "other", Tags: tags{"Guest": "yes"}},
		{Name: "db4", Region: awslab.Ireland, Groups: "postgres", Cluster: "second"},
		{Name: "retired", Region: awslab.Ireland, Groups: awslab.Server, Cluster: "second", Tags: tags{"Retired": "yes"}},
		{Name: "stranger", Region: awslab.Ireland, Groups: awslab.Server, Cluster: "other"},
		{Name: "untagged", Region: awslab.Frankfurt, LateTags: true},
	} {
		a.ListInstance(t, spec)
	}
	gone := cloud.Spec{Name: "db2", Region: awslab.Ireland, Groups: awslab.Server, Cluster: "second"}
	harness.Must(t, a.Terminate(t.Context(), a.ListInstance(t, gone)))
	gone.Name = "stopped"
	harness.Must(t, a.Stop(t.Context(), a.ListInstance(t, gone)))
}

// compareWithAnsibleInventory gives the file and its AWS profile to both programs, and returns Ansible's listing.
func compareWithAnsibleInventory(t *testing.T, a *awslab.Account) []string {
	for path, text := range map[string]string{
		"compared/aws_ec2.yml": string(harness.ReadFile(t, harness.Testdata(t, "all_keys.aws_ec2.yml"))),
		"home/.aws/config": fmt.Sprintf(
			"[profile operator]\nregion = %s\naws_access_key_id = %s\naws_secret_access_key = %s\n",
			awslab.Ireland, front.OperatorKey, front.SecretKey),
	} {
		harness.Must(t, os.MkdirAll(filepath.Join(a.Lab.Dir, filepath.Dir(path)), 0o700))
		harness.WriteFile(t, filepath.Join(a.Lab.Dir, path), text)
	}
	harness.Must(t, a.AWS.Copy(t.Context(), a.Lab.Dir, "/srv", "compared", "home"))
	// The plugin takes keys or a profile, not both.
	out, err := a.OnAWS(t.Context(), "env", "--unset=AWS_ACCESS_KEY_ID", "--unset=AWS_SECRET_ACCESS_KEY", "HOME=/srv/home",
		"ANSIBLE_INVENTORY_UNPARSED_FAILED=true", "ansible-inventory", "-i", "/srv/compared/aws_ec2.yml", "--list")
	harness.Must(t, err)
	return parseListing(t, out)
}

// parseListing returns a line for each group and host in the output of --list. A host's line includes its composed
// variables.
func parseListing(t *testing.T, text string) (lines []string) {
	t.Helper()
	var groups map[string]struct {
		Hosts, Children []string
		Hostvars        map[string]struct {
			Address     plainText `json:"ansible_host"`
			ID          plainText `json:"instance_id"`
			Where, Team plainText
		}
	}
	harness.Must(t, json.Unmarshal([]byte(text), &groups))
	for name, host := range groups["_meta"].Hostvars {
		lines = append(lines, fmt.Sprintf("host %s: %+v", name, host))
	}
	delete(groups, "_meta")
	for name, group := range groups {
		lines = append(lines, fmt.Sprintf("group %s: %v, children %v", name,
			slices.Sorted(slices.Values(group.Hosts)), slices.Sorted(slices.Values(group.Children))))
	}
	slices.Sort(lines)
	return lines
}

// plainText is a string that also decodes from Ansible's __ansible_unsafe wrapper.
type plainText string

func (p *plainText) UnmarshalJSON(data []byte) error {
	var marked struct {
		Text string `json:"__ansible_unsafe"`
	}
	if json.Unmarshal(data, &marked) == nil {
		*p = plainText(marked.Text)
		return nil
	}
	return json.Unmarshal(data, (*string)(p))
}

// checkStatusInOutage checks that pgrun status finds the same hosts as before the outage. They run no cluster, so the
// status is unhealthy.
func checkStatusInOutage(t *testing.T, a *awslab.Account) {
	harness.Must(t, a.Inject(t.Context(), front.Faults{}))
	a.WriteInventory(t)
	a.LaunchMembers(t, a.Spec("db1", awslab.Ireland, awslab.Server))
	for _, spec := range []cloud.Spec{a.Spec("db2", awslab.Ireland, awslab.Server), a.Spec("db3", awslab.Frankfurt,
		awslab.Server)} {
		a.ListInstance(t, spec)
	}
	a.Run(t, "status", "-i", "inventory").Want(t, harness.ExitRefused)
	harness.Must(t, a.Inject(t.Context(), front.Faults{Outage: true}))
	r := a.Run(t, "status", "-i", "inventory").Want(t, harness.ExitRefused)
	t.Logf("measured: status took %.1f s:\n%s%s", r.Took.Seconds(), r.Stderr, r.Stdout)
	r.WantOutput(t, "Unavailable").WantOutput(t, "db1").WantOutput(t, "db2").WantOutput(t, "db3")
}
