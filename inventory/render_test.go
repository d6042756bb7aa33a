package inventory_test

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/inventory"
)

type login struct {
	Name     string        `yaml:"name"`
	Password config.Secret `yaml:"password"`
}

type someSection struct {
	Text     string            `yaml:"text"`
	Number   int               `yaml:"number"`
	List     []string          `yaml:"list"`
	Keys     map[string]string `yaml:"keys"`
	Password config.Secret     `yaml:"password"`
	Logins   []login           `yaml:"logins"`
	Raw      *yaml.Node        `yaml:"raw"`
}

func withVars(t *testing.T, vars string) *inventory.Inventory {
	t.Helper()
	return mustLoad(t, "all: {hosts: {db1: {own: 1}, db2: {own: 2}}, vars: {"+vars+"}}")
}

func encodeNode(t *testing.T, n *yaml.Node) string {
	t.Helper()
	text, err := config.Encode(n)
	if err != nil {
		t.Fatal(err)
	}
	return strings.NewReplacer(`"`, "", "\n", " ").Replace(strings.TrimSpace(text))
}

func TestSectionsAreRendered(t *testing.T) {
	t.Setenv("BRACES", "{{ own }}")
	for vars, want := range map[string]string{
		`a: x, b: "{{ a }}", s: {text: "{{ b }}-{{ inventory_hostname }}"}`:                       "text: x-db1",
		`s: {number: "{{ own }}{{ own }}"}`:                                                       "number: 11",
		`a: {text: "{{ own }}"}, s: "{{ a }}"`:                                                    "text: 1",
		`a: {b: [x, z]}, s: {text: "{{ a.b[1] }}"}`:                                               "text: z",
		`s: {list: "{{ groups['all'] }}"}`:                                                        "list:   - db1   - db2",
		`s: {number: "{{ hostvars['db2'].own }}"}`:                                                "number: 2",
		`a: [x], s: {list: "{{ a + [own | string] }}"}`:                                           "list:   - x   - 1",
		`s: {text: "{{ lookup('env', 'BRACES') }}"}`:                                              "text: {{ own }}",
		`s: {text: "{% if own > 0 %}x{% endif %}"}`:                                               "text: x",
		`s: {text: "{{ nothing | default('x') }}"}`:                                               "text: x",
		`s: {number: 3, text: "{{ s.number * 2 }}"}`:                                              "number: 3 text: 6",
		`s: {list: "{{ groups.all | map('extract', hostvars, 'own') }}"}`:                         "list:   - 1   - 2",
		`a: "{{ own + 1 }}", b: "{{ hostvars.db2.a }}", s: {number: "{{ b }}"}`:                   "number: 3",
		`a: [{name: x, password: !env NO}], s: {text: "{{ a | map(attribute='name') | first }}"}`: "text: x",
		`s: {text: "{{ omit }}", number: 1}`:                                                      "number: 1",
		`a: !unsafe "{{ x }}", s: {text: "<{{ a }}>"}`:                                            "text: <{{ x }}>",
		// What was valid before there were templates:
		`s: {text: "a{{b", list: ["{# c #}", "}} {%"]}`: "text: a{{b list:   - {# c #}   - }} {%",
		`s: {text: !unsafe "{{ own }}"}`:                "text: {{ own }}",
		`s: {keys: {"{{ own }}": "{{ own }}"}}`:         "keys:   {{ own }}: 1",
		`s: {raw: ["{{ own }}", "{{ .Go }}"]}`:          "raw:   - {{ own }}   - {{ .Go }}",
		`s: {password: !command [echo, "{{ own }}"]}`:   "password: {{ own }}",
		`s: {password: !env BRACES}`:                    "password: {{ own }}",
		`custom: {a: "{{ x }}"}, b: "{{ | }}", s: {}`:   "{}",
	} {
		var p config.Problems
		inv := withVars(t, vars)
		section := inv.Hosts[0].Section("s")
		config.Decode(inv.Files, section, &someSection{}, "s", &p)
		resolved, err := inv.Files.Resolve(t.Context(), section, "s")
		p.Absorb(err)
		if got := strings.ReplaceAll(encodeNode(t, resolved), "!secret ", ""); got != want || p.Count() > 0 {
			t.Errorf("%s\n got %s, %v\nwant %s", vars, got, p.Err(), want)
		}
	}
}

func TestTemplateErrorsAreReportedOnce(t *testing.T) {
	bomb := "a0: [x, x]"
	for at := 1; at < 40; at++ {
		bomb += fmt.Sprintf(`, a%d: ["{{ a%d }}", "{{ a%[2]d }}"]`, at, at-1)
	}
	for vars, want := range map[string]string{
		`s: {text: "{{ x }}"}`:                 `i.yml:1:63: s.text: "x" is undefined: define it`,
		`s: {number: "{{ a }}"}, a: "{{ x }}"`: `i.yml:1:80: "x" is undefined`,
		`s: {password: "{{ x }}"}`:             `s.password: "x" is undefined`,
		`s: "{{ x }}"`:                         `i.yml:1:56: s: "x" is undefined`,
		`s: {text: "{{ ansible_hostname }}"}`:  "facts are not available here",
		`s: {text: "{{ a }}"}, a: "{{ a }}"`:   "the variable is recursive",
		`s: {text: "{{ own | nothing }}"}`:     "nothing",
		`s: {number: "{{ a }}"}, a: x`:         `i.yml:1:65: s.number: a whole number is expected, not the string "x"`,
		`s: {text: "<{{ a }}>"}, a: !env A`:    "the template uses a secret",
		`s: {list: "{{ a39 }}"}, ` + bomb:      "more than 100000 values",
	} {
		var p config.Problems
		inv := withVars(t, vars)
		for _, h := range inv.Hosts {
			config.Decode(inv.Files, h.Section("s"), &someSection{}, "s", &p)
		}
		if got := fmt.Sprint(p.Err()); !strings.Contains(got, want) || p.Count() != 1 {
			t.Errorf("%.80s\n got %s\nwant %s", vars, got, want)
		}
	}
}

func TestSecretsInTemplatesAreFetchedLazily(t *testing.T) {
	for section, want := range map[string]string{
		`{password: "{{ b }}"}`:         "password: !secret late-value",
		`{password: "{{ b | upper }}"}`: "password: !secret LATE-VALUE",
		`{password: "x{{ b }}"}`:        "password: !secret xlate-value",
		`{logins: "{{ c }}"}`:           "logins:   - name: app     password: !secret late-value",
		`{logins: "{{ c | list }}"}`:    "logins:   - name: app     password: !secret late-value",
	} {
		t.Setenv("LATE", "early-value")
		var p config.Problems
		inv := withVars(t, `a: !env LATE, b: "{{ a }}", c: [{name: app, password: "{{ b }}"}], s: `+section)
		n := inv.Hosts[0].Section("s")
		config.Decode(inv.Files, n, &someSection{}, "s", &p)
		t.Setenv("LATE", "late-value")
		resolved, err := inv.Files.Resolve(t.Context(), n, "s")
		p.Absorb(err)
		if got := encodeNode(t, resolved); got != want || p.Count()+len(p.Warnings()) > 0 {
			t.Errorf("%s\n got %s, %v, %v\nwant %s", section, got, p.Err(), p.Warnings(), want)
		}
	}
}

func TestValuesOfEncryptedFilesAreSecrets(t *testing.T) {
	const header = "$ANSIBLE_VAULT;1.1;AES256\n"
	open := func(text []byte) ([]byte, error) { return text[len(header):], nil }
	for password, want := range map[string]string{
		"{{ in_yaml }}": "from-yaml", "x{{ in_yaml | upper }}": "xFROM-YAML", "{{ in_ini }}": "from-ini",
		"{{ lookup('file', 'key') }}": "from-file",
	} {
		dirPath := writeFiles(t, map[string]string{
			"hosts": header + "db1 in_ini=from-ini\n", "group_vars/all": header + "in_yaml: from-yaml",
			"key": header + "from-file", "host_vars/db1": `s: {password: "` + password + `"}`,
		})
		var p config.Problems
		o := inventory.Options{Playbook: dirPath, Paths: []string{filepath.Join(dirPath, "hosts")}, Vault: open}
		inv := inventory.LoadWith(t.Context(), o, &p)
		resolved, err := inv.Files.Resolve(t.Context(), mustHost(t, inv, "db1").Section("s"), "s")
		p.Absorb(err)
		var got someSection
		config.Decode(inv.Files, resolved, &got, "s", &p)
		if got.Password.Reveal() != want || p.Count()+len(p.Warnings()) > 0 {
			t.Errorf("%s: %s, %v, %v", password, got.Password.Reveal(), p.Err(), p.Warnings())
		}
	}
}

func TestTemplatesInConnectionVariables(t *testing.T) {
	t.Setenv("LOGIN", "open-sesame")
	inv := withVars(t, `ansible_host: "10.0.0.{{ own }}", ansible_port: "22{{ own }}", address: "10.1.0.{{ own }}",
		a: !env LOGIN, ansible_password: "{{ a }}"`)
	h := inv.Hosts[1]
	c, err := inv.ResolveConnection(t.Context(), h)
	if err != nil {
		t.Fatal(err)
	}
	address := inv.ClusterAddress(h, &config.Problems{})
	got := fmt.Sprintln(c.Address, c.Port, c.Password.Reveal(), address, h.LoginAddress())
	if got != "10.0.0.2 222 open-sesame 10.1.0.2 10.0.0.2\n" {
		t.Error(got)
	}
}

func TestEqualResultsAreShared(t *testing.T) {
	inv := withVars(t, `a: x, plain: {text: x}, same: {text: "<{{ a }}>"}, other: {text: "{{ own }}"}`)
	for name, want := range map[string]bool{"plain": true, "same": true, "other": false} {
		if got := inv.Hosts[0].Section(name) == inv.Hosts[1].Section(name); got != want {
			t.Errorf("%s is shared: %t", name, got)
		}
	}
}

type cloud struct{}

func (cloud) Read(_ context.Context, _ inventory.Listing, f *config.Files, p *config.Problems) inventory.Yield {
	return inventory.Yield{
		Dynamic: true, Groups: f.Parse("cloud", []byte(`all: {hosts: {db1: {s: "{{ 1 }}"}}}`), p),
		Machines: map[string]inventory.Machine{"db1": {Facts: f.Parse("cloud", []byte(`tag: "{# a #}"`), p)}},
	}
}

func TestDataOfACloudIsNotRendered(t *testing.T) {
	inv := inventory.LoadWith(t.Context(), inventory.Options{Sources: []inventory.Source{cloud{}}}, &config.Problems{})
	tag := value.Get(inv.TaskVars(inv.Hosts[0]).Own, "tag")
	if got := inv.Hosts[0].Section("s").Value; got != "{{ 1 }}" || tag.Value != "{# a #}" || value.IsTemplate(tag) {
		t.Errorf("%s, %+v", got, tag)
	}
}

func TestTaskVars(t *testing.T) {
	inv := mustLoad(t, `
all: {vars: {m: {a: 1}, role: {a: 1}, flag: yes}}
db: {hosts: {db1.example.org: {m: {b: 2}, role: {b: 2}}, db2: }}`, "n=1")
	inv.Sections = []string{"role"}
	one, two := inv.TaskVars(inv.Hosts[0]), inv.TaskVars(inv.Hosts[1])
	magic := value.Only(one.Magic, func(name string) bool { return !strings.Contains(name, "_dir") })
	got := string(value.JSON(value.Join(one.Own, one.Extra, yamlnode.Without(magic, "inventory_file"))))
	want := `{"m":{"b":2},"role":{"a":1,"b":2},"flag":true,"n":"1","inventory_hostname":"db1.example.org",` +
		`"inventory_hostname_short":"db1","group_names":["db"],` +
		`"groups":{"all":["db1.example.org","db2"],"ungrouped":[],"db":["db1.example.org","db2"]}}`
	if got != want {
		t.Errorf(" got %s\nwant %s", got, want)
	}
	if value.Get(one.Magic, "groups") != value.Get(two.Magic, "groups") ||
		value.Get(one.Own, "flag") != value.Get(two.Own, "flag") {
		t.Error("the hosts do not share their nodes")
	}
	if file := value.Get(one.Magic, "inventory_file").Value; !filepath.IsAbs(file) || filepath.Base(file) != "i.yml" {
		t.Error(file)
	}
}

func TestNamedVariablesAreKnown(t *testing.T) {
	var p config.Problems
	inv := mustLoad(t, `all: {hosts: {db1: }, vars: {patron: 1, clusters: 2, patroni: {ttl: "{{ patron }}"}}}`, "a=1 b=2")
	inv.InvolveTasks(inv.Hosts, []string{"clusters", "a"}, &p)
	inv.CheckKeys([]string{"patroni", "cluster"}, &p)
	if got := fmt.Sprint(p.Err(), p.Warnings()); got != "<nil> [no role knows this variable: b]" {
		t.Error(got)
	}
}

func TestOnlyTheFilesOfInvolvedHostsCount(t *testing.T) {
	var p config.Problems
	inv := inventory.Load([]string{writeFiles(t, map[string]string{
		"hosts": "a\nb\nc\n", "host_vars/a": "[", "host_vars/b": "[", "host_vars/c": "[",
	})}, nil, &p)
	if inv.InvolveTasks(inv.Hosts[:1], nil, &p); p.Count() != 1 {
		t.Errorf("with tasks: %v", p.Err())
	}
	if inv.Involve(inv.Hosts[1:2], &p); p.Count() != 2 {
		t.Errorf("with tasks and roles: %v", p.Err())
	}
}

func TestTemplatesOfGroupsWithoutHostsAreNoProblem(t *testing.T) {
	var p config.Problems
	inv := mustLoad(t, `empty: {vars: {s: {number: "{{ a }}", list: ["{{ a }}"], txt: x}}}`)
	config.Decode(inv.Files, value.Get(inv.Unused()[0], "s"), &someSection{}, "s", &p)
	if got := fmt.Sprint(p.Err()); p.Count() != 1 || !strings.Contains(got, `unknown key "txt"`) {
		t.Error(got)
	}
}
