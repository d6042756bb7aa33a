//go:build integration

package integration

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
)

// TestEC2Inventory holds pgrun's reading of an aws_ec2 file against that of Ansible's own plugin, and then lets the
// API fail.
func TestEC2Inventory(t *testing.T) {
	t.Parallel()
	a := openAccount(t, cloud.Config{Name: "ec2", Regions: []string{ireland, frankfurt}, Ansible: true})
	a.listAllSorts(t)
	want := a.ansibleLists(t)
	if hosts := strings.Count(strings.Join(want, "\n"), "host "); hosts != 8 {
		t.Fatalf("Ansible lists %d hosts:\n%s", hosts, strings.Join(want, "\n"))
	}
	lists := func(t *testing.T, faults front.Faults) (result, front.Counts) {
		must(t, a.Inject(t.Context(), faults))
		r := a.pgrun(t, "inventory", "-i", "compared", "--list").want(t, 0)
		if got := listing(t, r.stdout); !slices.Equal(got, want) {
			t.Errorf("pgrun lists\n%s\n\nAnsible lists\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		struck, err := a.Struck(t.Context())
		must(t, err)
		return r, struck
	}
	t.Run("as Ansible", func(t *testing.T) { lists(t, front.Faults{}) })
	t.Run("throttled, with empty pages", func(t *testing.T) {
		r, struck := lists(t, front.Faults{Throttled: 5, EmptyPages: true})
		if struck.Throttled != 5 || struck.EmptyPages < 4 || strings.Contains(r.stderr, "RequestLimitExceeded") {
			t.Errorf("faults: %+v\n%s", struck, r.stderr)
		}
	})
	t.Run("the last answer in an outage", func(t *testing.T) {
		before := a.pgrun(t, "inventory", "-i", "compared", "--graph").want(t, 0).says(t, "db3")
		must(t, a.Inject(t.Context(), front.Faults{Outage: true}))
		r := a.pgrun(t, "inventory", "-i", "compared", "--graph").want(t, 0).says(t, "Unavailable")
		if r.stdout != before.stdout {
			t.Errorf("it was\n%s\nand is\n%s", before.stdout, r.stdout)
		}
	})
	t.Run("status in an outage", func(t *testing.T) { statusInAnOutage(t, a) })
}

// listAllSorts has EC2 list what each key of the file takes, renames or leaves out.
func (a *account) listAllSorts(t *testing.T) {
	type tags = map[string]string
	for _, spec := range []cloud.Spec{
		{Name: "db1", Region: ireland, Groups: server, Cluster: "second", Tags: tags{"Team": "shop & pay"}},
		{Name: "db2", Region: ireland, Groups: server, Cluster: "second"},
		{Name: "db3", Region: frankfurt, Groups: server, Cluster: "second"},
		{Name: "lb1", Region: ireland, Groups: "balancers", Cluster: "second"},
		{Name: "lb2", Region: frankfurt, Groups: "balancers", Cluster: "second", Tags: tags{"Alias": "door"}},
		{Region: ireland, Groups: "etcd", Cluster: "second"},
		{Name: "guest", Region: frankfurt, Groups: "monitor", Cluster: "other", Tags: tags{"Guest": "yes"}},
		{Name: "db4", Region: ireland, Groups: "postgres", Cluster: "second"},
		{Name: "retired", Region: ireland, Groups: server, Cluster: "second", Tags: tags{"Retired": "yes"}},
		{Name: "stranger", Region: ireland, Groups: server, Cluster: "other"},
		{Name: "untagged", Region: frankfurt, LateTags: true},
	} {
		a.list(t, spec)
	}
	gone := cloud.Spec{Name: "db2", Region: ireland, Groups: server, Cluster: "second"}
	must(t, a.Terminate(t.Context(), a.list(t, gone)))
	gone.Name = "stopped"
	must(t, a.Stop(t.Context(), a.list(t, gone)))
}

// ansibleLists gives the file and its profile to both programs, and returns what Ansible makes of it.
func (a *account) ansibleLists(t *testing.T) []string {
	for path, text := range map[string]string{
		"compared/aws_ec2.yml": string(read(t, "testdata/all_keys.aws_ec2.yml")),
		"home/.aws/config": fmt.Sprintf(
			"[profile operator]\nregion = %s\naws_access_key_id = %s\naws_secret_access_key = %s\n",
			ireland, front.OperatorKey, front.SecretKey),
	} {
		must(t, os.MkdirAll(filepath.Join(a.Lab.Dir, filepath.Dir(path)), 0o700))
		write(t, filepath.Join(a.Lab.Dir, path), text)
	}
	must(t, a.AWS.Copy(t.Context(), a.Lab.Dir, "/srv", "compared", "home"))
	// The plugin takes keys or a profile, not both.
	out, err := a.OnAWS(t.Context(), "env", "--unset=AWS_ACCESS_KEY_ID", "--unset=AWS_SECRET_ACCESS_KEY", "HOME=/srv/home",
		"ANSIBLE_INVENTORY_UNPARSED_FAILED=true", "ansible-inventory", "-i", "/srv/compared/aws_ec2.yml", "--list")
	must(t, err)
	return listing(t, out)
}

// listing returns a line for each group and host of --list, a host's with the variables that the file composes.
func listing(t *testing.T, text string) (lines []string) {
	t.Helper()
	var groups map[string]struct {
		Hosts, Children []string
		Hostvars        map[string]struct {
			Address     plainText `json:"ansible_host"`
			ID          plainText `json:"instance_id"`
			Where, Team plainText
		}
	}
	must(t, json.Unmarshal([]byte(text), &groups))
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

// plainText is a string, also one that Ansible marks as no template.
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

// statusInAnOutage finds the same hosts as before it. They have no cluster, so all is not well.
func statusInAnOutage(t *testing.T, a *account) {
	must(t, a.Inject(t.Context(), front.Faults{}))
	a.describe(t)
	a.launch(t, a.spec("db1", ireland, server))
	for _, spec := range []cloud.Spec{a.spec("db2", ireland, server), a.spec("db3", frankfurt, server)} {
		a.list(t, spec)
	}
	a.pgrun(t, "status", "-i", "inventory").want(t, gateRefused)
	must(t, a.Inject(t.Context(), front.Faults{Outage: true}))
	r := a.pgrun(t, "status", "-i", "inventory").want(t, gateRefused)
	t.Logf("measured: status took %.1f s:\n%s%s", r.took.Seconds(), r.stderr, r.stdout)
	r.says(t, "Unavailable").says(t, "db1").says(t, "db2").says(t, "db3")
}
