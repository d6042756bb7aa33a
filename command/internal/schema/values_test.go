package schema

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/docs"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// Limits is inlined in customRole.
type Limits struct {
	Ratio float64 `yaml:"ratio"`
	Count uint8
}

type customRole struct {
	runner.Role `yaml:"-"`
	Limits      `yaml:",inline"`
	Text        string                `yaml:"text" description:"What a login shows."`
	Token       config.Secret         `yaml:"token"`
	Every       time.Duration         `yaml:"every"`
	Loud        *bool                 `yaml:"loud"`
	Peers       map[string]netip.Addr `yaml:"peers"`
	Raw         yaml.Node             `yaml:"raw"`
	Nested      []customRole          `yaml:"nested"`
}

func registryWithCustomRole() runner.Registry {
	return append(roles.Registry(), runner.Entry{Name: "greeting", Group: "lobby", New: func() runner.Role {
		return &customRole{Text: "Welcome.", Token: config.NewSecret("not for print"), Every: time.Hour}
	}})
}

// walkKeys visits each key, item and entry below a node. With a value between before and after, the section sets it.
func walkKeys(n *node, before, after string, visit func(n *node, before, after string)) {
	visit(n, before, after)
	for name, key := range n.Properties {
		walkKeys(key, before+"{"+name+": ", " }"+after, visit)
	}
	if n.Items != nil {
		walkKeys(n.Items, before+"[", " ]"+after, visit)
	}
	if n.Others != nil && n.Others.values != nil {
		walkKeys(n.Others.values, before+"{other: ", " }"+after, visit)
	}
}

func isDecoded(entry runner.Entry, text string) bool {
	var files config.Files
	var problems config.Problems
	config.Decode(&files, files.Parse("inventory.yml", []byte(text), &problems), entry.New(), entry.Name, &problems)
	return problems.Err() == nil
}

// isWrongChoice reports whether a key has closed choices, and its role refuses the value.
func isWrongChoice(t *testing.T, role, before, value string) bool {
	key := strings.Trim(before, "{: ")
	if !hasClosedChoices(role + "." + key) {
		return false
	}
	c := roletest.Cluster{Registry: roles.Registry(), Hosts: []roletest.Host{{Name: "db1", Address: "10.0.0.11",
		Groups: []string{"etcd", "postgres", "poolers"}, Sections: map[string]string{role: before + value + " }"}}}}
	refusal := regexp.MustCompile(`problem: ` + key + `: .* is (not a|neither)`)
	return slices.ContainsFunc(c.Validate(t, "db1", role).Lines(), refusal.MatchString)
}

func TestSchemaMarksTheChoicesThatRolesRefuse(t *testing.T) {
	s := compileSchema(t, roles.Registry(), Variables)
	for name, choices := range listChoices() {
		role, key, _ := strings.Cut(name, ".")
		for _, value := range strings.Fields(choices + " " + strings.ToUpper(choices) + " normal") {
			if !hasClosedChoices(name) {
				break
			}
			isRefused := isWrongChoice(t, role, "{"+key+": ", value)
			if err := s.Validate(t, role+": {"+key+": "+value+"}"); (err != nil) != isRefused {
				t.Errorf("%s: %s: refused by the role: %t, by the schema: %v", name, value, isRefused, err)
			}
		}
	}
}

// TestSchemaAgreesWithTheDecoder gives every key of every role each of the values, and its default.
func TestSchemaAgreesWithTheDecoder(t *testing.T) {
	values := strings.Split(`null|0|1|17|-3|+4|1_000|0x1F|0o17|0b11|1.5|1e3|.5|"17"|"1.5"|"0"|true|False|yes|OFF|"on"|t|`+
		`word|""|30s|1h30m|1.5h|5min|2 d|-1s|10µs|2027-01-01|10.0.0.1|10.0.0.0/16|"::1"|!env NAME|!file x|!ssm /a|`+
		`!command [a, b]|!unsafe "{{ a }}"|!unsafe 17|!unsafe [a]|[]|[a]|[1]|[[a]]|{}|{name: a}|{a: {b: 1}}`, "|")
	registry := registryWithCustomRole()
	s, sections := compileSchema(t, registry, Variables), describeVariables(registry).Properties
	for _, entry := range registry {
		walkKeys(sections[entry.Name], "", "", func(n *node, before, after string) {
			validate := func(value string) error { return s.Validate(t, entry.Name+": "+before+value+after) }
			accepted := 0
			for _, value := range values {
				if !isDecoded(entry, before+value+after) || isWrongChoice(t, entry.Name, before, value) {
					continue
				}
				accepted++
				if err := validate(value); err != nil {
					t.Errorf("pgrun accepts %s: %s%s%s, but: %v", entry.Name, before, value, after, err)
				}
			}
			if accepted == 0 {
				t.Errorf("pgrun accepts nothing for %s: %s", entry.Name, before)
			}
			if err := validate(`"{{ mine }}"`); err != nil {
				t.Errorf("a template: %v", err)
			}
			if n.Default != nil && !isDecoded(entry, before+string(n.Default)+after) {
				t.Errorf("pgrun refuses the default of %s: %s%s", entry.Name, before, n.Default)
			}
		})
	}
}

func TestKeysAreThoseOfTheReference(t *testing.T) {
	sections := describeVariables(roles.Registry()).Properties
	for _, name := range roles.Registry().Names() {
		if !strings.HasPrefix(sections[name].Description, name+" ") {
			t.Errorf("%s is described as %q", name, sections[name].Description)
		}
		reference, _ := docs.Role(name)
		words, keys := strings.Join(strings.Fields(reference), " "), 0
		walkKeys(sections[name], "", "", func(n *node, _, _ string) {
			for key, value := range n.Properties {
				keys++
				explanation, kind, _ := strings.Cut(value.Description, "\n\nType: ")
				entry := key + "**: " + strings.TrimSuffix(kind, ".") + " " + strings.Join(strings.Fields(explanation), " ")
				if explanation == "" || !strings.Contains(words, entry) {
					t.Errorf("the reference of %s has no %q", name, entry)
				}
				if strings.Contains(kind, "default `") && value.Default == nil {
					t.Errorf("%s: %s has no default, but the reference has: %s", name, key, kind)
				}
			}
		})
		if want := strings.Count(reference, "\n- **"); keys != want {
			t.Errorf("%s has %d keys, but its reference has %d", name, keys, want)
		}
	}
}

func TestCustomRoleIsDescribed(t *testing.T) {
	registry := registryWithCustomRole()
	keys := describeVariables(registry).Properties["greeting"].Properties
	defaults := map[string]string{"text": `"Welcome."`, "every": `"1h"`, "count": "0", "token": "", "loud": ""}
	for name, want := range defaults {
		if got := string(keys[name].Default); got != want {
			t.Errorf("the default of %s is %s, not %s", name, got, want)
		}
	}
	if got := keys["text"].Description; got != "What a login shows." {
		t.Errorf("text is described as %q", got)
	}
	if describeGroups(registry).Properties["lobby"] == nil {
		t.Error("the role's group is not offered")
	}
	if err := compileSchema(t, registry, Variables).Validate(t, "greeting: {txet: a}"); err == nil {
		t.Error("a mistyped key is valid")
	}
}

func TestChoicesAreThoseOfTheReference(t *testing.T) {
	for name, choices := range listChoices() {
		role, key, _ := strings.Cut(name, ".")
		words := strings.FieldsFunc(readReference(role).keys[key], func(r rune) bool {
			return strings.ContainsRune(" \n.,:;()`\"", r)
		})
		for choice := range strings.FieldsSeq(choices) {
			if !slices.Contains(words, choice) {
				t.Errorf("the explanation of %s has no %q", name, choice)
			}
		}
	}
	offered := 0
	walkKeys(describeVariables(roles.Registry()), "", "", func(n *node, _, _ string) {
		if len(n.Examples) > 0 && slices.Contains(n.Types, "string") && n.Items == nil {
			offered++
		}
	})
	if offered != len(listChoices()) {
		t.Errorf("%d keys offer choices, not %d", offered, len(listChoices()))
	}
}
