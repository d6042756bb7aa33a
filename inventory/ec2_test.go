package inventory

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/aws/awstest"
)

const ec2Text = `plugin: amazon.aws.aws_ec2
regions: [eu-west-1, eu-central-1]
filters:
  tag:pgrun:cluster: orders
  instance-state-name: [pending, running]
hostnames: [tag:Name]
compose:
  ansible_host: private_ip_address
keyed_groups:
  - key: ec2_tags['pgrun:groups'].split(',')
    separator: ""
`

// cloud is a directory with an aws_ec2 file, and the fake EC2 that it queries.
type cloud struct {
	*awstest.EC2
	t      *testing.T
	folder string
}

func taggedInstance(id, name, address, groups string) awstest.Instance {
	return awstest.Instance{
		ID: id, Address: address, Tags: map[string]string{"Name": name, "pgrun:cluster": "orders", "pgrun:groups": groups},
	}
}

// newCloud has db1 (i-3) and lb1 (i-1) in the first region, and db2 (i-2) in the second.
func newCloud(t *testing.T) cloud {
	c := cloud{&awstest.EC2{}, t, t.TempDir()}
	awstest.Serve(t, c.EC2)
	far := taggedInstance("i-2", "db2", "10.1.0.2", "etcd,postgres")
	far.Region = "eu-central-1"
	c.Put(taggedInstance("i-3", "db1", "10.0.0.1", "etcd,postgres"), far, taggedInstance("i-1", "lb1", "10.0.0.9",
		"balancers"))
	c.write("aws_ec2.yml", ec2Text)
	return c
}

func (c cloud) write(name, text string) {
	path := filepath.Join(c.folder, name)
	os.MkdirAll(filepath.Dir(path), 0o700)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// load returns the inventory, and all problems after the checks of a run.
func (c cloud) load(listing Listing) (*Inventory, string) {
	var p config.Problems
	inv := LoadWith(c.t.Context(), Options{Paths: []string{c.folder}, Listing: listing}, &p)
	inv.Groups = map[string][]string{"etcd": {}, "postgres": {}, "balancers": {}}
	roles := []string{"cluster", "patroni", "placement", "tag"}
	inv.Involve(inv.Hosts, &p)
	inv.CheckKeys(roles, &p)
	inv.CheckMisplaced(roles, &p)
	var reported []string
	if err, ok := p.Err().(*config.Error); ok {
		for _, problem := range err.Problems {
			reported = append(reported, "error: "+problem.String())
		}
	}
	for _, warning := range p.Warnings() {
		reported = append(reported, "warning: "+warning.String())
	}
	return inv, strings.ReplaceAll(strings.Join(reported, "\n"), c.folder+"/", "")
}

// expect checks the hosts, as name=ID[former addresses], and that there is one problem for each pattern, whose
// parts are separated by "...".
func (c cloud) expect(listing Listing, hosts string, problems ...string) *Inventory {
	c.t.Helper()
	inv, reported := c.load(listing)
	var got []string
	for _, h := range inv.Hosts {
		got = append(got, strings.TrimSuffix(fmt.Sprint(h.Name, "=", h.Instance.ID, h.Instance.Former), "[]"))
	}
	if got := strings.ReplaceAll(strings.Join(got, " "), " [", "["); got != hosts {
		c.t.Errorf("hosts %q, want %q", got, hosts)
	}
	lines := slices.DeleteFunc(strings.Split(reported, "\n"), func(line string) bool { return line == "" })
	if len(lines) != len(problems) {
		c.t.Fatalf("told:\n%s\nwant %q", reported, problems)
	}
	for at, problem := range problems {
		for part := range strings.SplitSeq(problem, "...") {
			if !strings.Contains(lines[at], part) {
				c.t.Errorf("%s\nlacks %q", lines[at], part)
			}
		}
	}
	return inv
}

const allThree = "db1=i-3 db2=i-2 lb1=i-1"

func TestEC2BesideFiles(t *testing.T) {
	c := newCloud(t)
	c.Paged = true
	c.Fail(awstest.Fault{Times: 1, Status: 503, Code: "RequestLimitExceeded"})
	c.write("group_vars/postgres.yml", "patroni: {ttl: 40}")
	c.write("host_vars/lb1.yml", "address: 10.9.9.9")
	c.write("static.yml", "all: {vars: {cluster: {name: orders}}}")
	inv := c.expect(Ask, allThree)
	db2 := inv.Host("db2")
	got := fmt.Sprint(db2.Groups, *db2.Instance, inv.Regions(), inv.Dynamic(), inv.Stale(),
		inv.ClusterAddress(db2, nil), inv.ClusterAddress(inv.Host("lb1"), nil))
	want := "[aws_ec2 etcd postgres] {i-2 eu-central-1 running [] false} " +
		"[eu-west-1 eu-central-1] true false 10.1.0.2 10.9.9.9"
	if got != want {
		t.Errorf("got %s", got)
	}
	if db2.Section("patroni") == nil || db2.Section("cluster") == nil || db2.Section("placement") != nil {
		t.Error("the sections are not those of the files")
	}
	if asked := fmt.Sprint(c.Calls()); strings.Contains(asked, "instance-state-name") {
		t.Errorf("EC2 was told the states: %s", asked)
	}
	var text strings.Builder
	inv.Explain(&text, db2)
	for _, want := range []string{"placement.region: \"eu-central-1\"", "aws_ec2.yml:8:17 (host db2)", "(instance i-2)"} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("no %q in\n%s", want, &text)
		}
	}
}

func TestEC2VariablesAreAnsibles(t *testing.T) {
	c := newCloud(t)
	c.Change("i-3", func(i *awstest.Instance) {
		i.Launched, i.Tags["Note"], i.Tags["On"] = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), "{{ 7 * 7 }}", "true"
		i.XML = `<dnsName/><ipAddress>192.0.2.1</ipAddress><ebsOptimized>false</ebsOptimized><keyName>true</keyName>
			<cpuOptions><coreCount>2</coreCount></cpuOptions><productCodes/>
			<groupSet><item><groupId>sg-1</groupId></item></groupSet>
			<privateDnsNameOptions>
			<enableResourceNameDnsAAAARecord>true</enableResourceNameDnsAAAARecord></privateDnsNameOptions>
			<networkInterfaceSet><item><groupSet/><ipv6AddressesSet/></item></networkInterfaceSet>`
	})
	c.write("aws_ec2.yml", strings.Replace(ec2Text, "compose:\n", "compose:\n  cluster: \"{'name': tags.Note}\"\n", 1))
	inv := c.expect(Current, "lb1=i-1 db2=i-2 db1=i-3")
	var text strings.Builder
	inv.List(&text)
	var list struct {
		Meta struct{ Hostvars map[string]map[string]any } `json:"_meta"`
		All  struct{ Children []string }
	}
	json.Unmarshal([]byte(text.String()), &list)
	if got := fmt.Sprint(list.All.Children); got != "[ungrouped aws_ec2 balancers etcd postgres]" {
		t.Error(got)
	}
	for name, want := range map[string]string{
		"address": `null`, "public_dns_name": `""`, "public_ip_address": `"192.0.2.1"`, "ebs_optimized": `false`,
		"key_name": `"true"`, "cpu_options": `{"core_count":2}`, "product_codes": `[]`, "state": `{"name":"running"}`,
		"security_groups": `[{"group_id":"sg-1"}]`, "network_interfaces": `[{"groups":[],"ipv6_addresses":[]}]`,
		"private_dns_name_options": `{"enable_resource_name_dns_aaaa_record":true}`, "owner_id": `"123456789012"`,
		"launch_time": `"2026-01-02T03:04:05+00:00"`, "placement": `{"availability_zone":"eu-west-1a","region":"eu-west-1"}`,
		"ec2_tags": `{"Name":"db1","Note":{"__ansible_unsafe":"{{ 7 * 7 }}"},"On":"true","pgrun:cluster":"orders",` +
			`"pgrun:groups":"etcd,postgres"}`,
	} {
		if got, _ := json.Marshal(list.Meta.Hostvars["db1"][name]); string(got) != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
	var p config.Problems
	var cluster struct{ Name string }
	if config.Decode(inv.Files, inv.Host("db1").Section("cluster"), &cluster, "", &p); cluster.Name != "{{ 7 * 7 }}" {
		t.Errorf("%q, %v", cluster.Name, p.Err())
	}
}

func TestEC2Groups(t *testing.T) {
	for keys, want := range map[string]string{
		"groups: {my-db: \"'db' in inventory_hostname\", no: 'false', bad: nothing}":        "my_db",
		"compose: {custom: tags.Name | upper}\nkeyed_groups: [{key: custom}]":               "_DB1",
		"leading_separator: no\nkeyed_groups: [{key: placement.region}]":                    "eu_west_1",
		"keyed_groups: [{key: \"{'a': 'b', 'c': ''}\", prefix: tag}]":                       "tag_a_b tag_c_",
		"keyed_groups: [{key: \"{'c': ''}\", prefix: tag, trailing_separator: false}]":      "tag_c",
		"keyed_groups: [{key: \"['', 'x']\", prefix: p, default_value: d}]":                 "p_d p_x",
		"keyed_groups: [{key: \"''\", prefix: p}, {key: tags.Nothing}]":                     "",
		"keyed_groups: [{key: owner_id, separator: ''}]":                                    "_23456789012",
		"keyed_groups: [{key: tags.Name, prefix: n, parent_group: '{{ state.name }}-now'}]": "running_now n_db1",
		"hostvars_prefix: aws_\ngroups: {up: aws_state.name == 'running'}":                  "up",
	} {
		c := newCloud(t)
		c.write("aws_ec2.yml", "plugin: aws_ec2\nregions: eu-west-1\nhostnames: tag:Name\n"+keys)
		inv, reported := c.load(Current)
		if strings.Contains(reported, "error") {
			t.Errorf("%s: %s", keys, reported)
		} else if got := strings.Join(inv.Host("db1").Groups[1:], " "); got != want {
			t.Errorf("%s: %q, want %q", keys, got, want)
		}
	}
}

func TestEC2Hostnames(t *testing.T) {
	for names, want := range map[string]string{
		"[]": "ip-10-1-0-2.eu-central-1.compute.internal",
		"[tag:Nothing, ip-address, private-ip-address]":   "10.1.0.2",
		"['tag:Name=db1,Name=db2']":                       "Name_db2",
		"['tag:Name | upper']":                            "DB2",
		`["tag:pgrun:cluster,Name | join('-')"]`:          "orders-db2",
		"[{name: instance-id, prefix: tag:Name}]":         "db2_i-2",
		"[{name: tag:Name, prefix: aws, separator: '-'}]": "aws-db2",
	} {
		c := newCloud(t)
		c.write("aws_ec2.yml", "plugin: aws_ec2\nregions: [eu-central-1]\ngroups: {etcd: true}\nhostnames: "+names)
		c.expect(Ask, want+"=i-2")
	}
}

func TestEC2FiltersAndAllRegions(t *testing.T) {
	c := newCloud(t)
	c.SetState("i-2", "stopped")
	const head = "plugin: aws_ec2\nhostnames: [tag:Name]\ngroups: {etcd: true}\ncache: yes\nuse_extra_vars: false\n"
	for keys, want := range map[string]string{
		"filters:": allThree,
		"filters: {tag:Name: lb1}\ninclude_filters: [{tag:Name: db2}]":                "db2=i-2 lb1=i-1",
		"include_filters: [{tag:Name: 'db*'}]\nexclude_filters: [{instance-id: i-3}]": "db2=i-2",
		"exclude_filters: [{instance-state-name: 'stop*'}]":                           "db1=i-3 lb1=i-1",
	} {
		c.write("aws_ec2.yml", head+keys)
		if inv := c.expect(Ask, want); len(inv.Regions()) != 2 {
			t.Error(inv.Regions())
		}
		c.expect(Offline, want)
	}
}

func TestEC2BadFile(t *testing.T) {
	for keys, want := range map[string]string{
		"regions: [eu-wset-1]":                    `2:11: regions: "eu-wset-1" is not an AWS region`,
		"keyed_group: []":                         `2:1: unknown key "keyed_group" (did you mean "keyed_groups"?)`,
		"keyed_groups: [{kye: a}]":                `2:17:...did you mean "key"`,
		"keyed_groups: [{prefix: a}]":             `2:16: keyed_groups[0].key: is missing`,
		"keyed_groups: [a]":                       `2:16:...a mapping`,
		"keyed_groups: {key: a}":                  `2:15:...a list is expected`,
		"compose: {a: 'b |'}":                     `2:14: compose.a: syntax error`,
		"compose: {a: '{{ b }}'}":                 `without {{ }}`,
		"compose: {a: !env B}":                    `a Jinja expression is expected`,
		"groups: [a]":                             `2:9: groups: a mapping`,
		"filters: {instance-state-name: runing}":  `did you mean "running"`,
		"filters: {tag:A: \"{{ lookup('x') }}\"}": `templates are not supported here`,
		"filters: {tag:A: }":                      `a value is missing`,
		"filters: {tag:A: []}":                    `the list is empty`,
		"hostnames: [private_ip_address]":         `did you mean "private-ip-address"`,
		"hostnames: [{prefix: a}]":                `hostnames.name: is missing`,
		"allow_duplicated_hosts: true":            `only false`,
		"aws_secret_key: hush":                    `is not supported here`,
		"profile: a\naws_profile: b":              `set twice`,
		"profile: nobody":                         `nobody`,
	} {
		c := newCloud(t)
		c.write("aws_ec2.yml", "plugin: aws_ec2\n"+keys)
		c.write("group_vars/web.yml", "{}")
		if inv := c.expect(Ask, "", "error: aws_ec2.yml:..."+want); !inv.Broken() || len(c.Calls()) > 0 {
			t.Errorf("%s: broken %t, calls %v", keys, inv.Broken(), c.Calls())
		}
	}
}

func TestEC2TagsThatFail(t *testing.T) {
	c := newCloud(t)
	c.Change("i-3", func(i *awstest.Instance) { i.Tags["pgrun:groups"] = "etcd,postgress" })
	c.expect(Ask, allThree, `error: aws_ec2.yml:10:...mean "postgres"...db1 (instance i-3, pgrun:groups="etcd,postgress")`)
	var shown config.Problems
	inv, _ := c.load(Current)
	if inv.WarnStrays(&shown); !strings.Contains(fmt.Sprint(shown.Warnings()),
		`"postgress", which contains db1 (instance i-3`) {
		t.Error(shown.Warnings())
	}
	c.Change("i-3", func(i *awstest.Instance) { i.Tags["pgrun:groups"] = "database" })
	c.expect(Ask, allThree, `warning: ...name no group...db1 (instance i-3, pgrun:groups="database")`)
	c.Change("i-3", func(i *awstest.Instance) { delete(i.Tags, "pgrun:groups") })
	c.expect(Ask, allThree, `warning: ...name no group...db1 (instance i-3, Name="db1"`)
	c.write("aws_ec2.yml", ec2Text+"strict: true\n")
	c.expect(Ask, "",
		`error: aws_ec2.yml:10:10: keyed_groups[0].key: fails for db1 (instance i-3): "pgrun:groups" is undefined`)
}

func TestEC2LateAndOddNames(t *testing.T) {
	c := newCloud(t)
	c.Put(taggedInstance("i-4", "", "10.0.0.4", "etcd"), taggedInstance("i-5", "db [12]", "10.0.0.5", "etcd"))
	c.expect(Ask, allThree, `warning: ...i-4...the "hostnames" option yields no name for it`,
		`warning: ...i-5..."db [12]" is not a valid host name`)
	c.Put(taggedInstance("i-4", "db4", "10.0.0.4", "etcd"))
	c.Purge("i-5")
	c.expect(Ask, "db1=i-3 db2=i-2 db4=i-4 lb1=i-1")
}

func TestEC2Unlisted(t *testing.T) {
	c := newCloud(t)
	c.write("group_vars/postgres.yml", "patroni: {ttl: 1}")
	c.write("group_vars/eu_west_1/a.yml", "patroni: {ttl: 2}")
	c.write("host_vars/db1.yml", "patroni: {ttl: 3}")
	inv := c.expect(Unlisted, "")
	if len(inv.Unused()) != 3 || len(inv.Files.Opened()) != 4 || len(inv.Regions()) != 2 || !inv.Dynamic() {
		t.Error(inv.Unused(), inv.Files.Opened(), inv.Regions())
	}
	c.write("group_vars/postgress.yml", "patrony: {}")
	c.expect(Unlisted, "", `error: ...did you mean "postgres"`, `error: ...did you mean "patroni"`)
	if c.load(Offline); len(c.Calls()) > 0 {
		t.Error(c.Calls())
	}
}
