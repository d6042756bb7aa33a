package argspec

import (
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/lists"
)

// checkRelations checks which keys of a mapping must or must not be set together. given also has the defaults.
func (c *checker) checkRelations(prefix string, spec, mapping, given *yaml.Node) {
	report := func(faulty bool, rule string, names *yaml.Node) {
		if faulty {
			c.addFault(mapping, strings.TrimSuffix(prefix, ".")+" "+rule+" "+strings.Join(textsOf(names), ", "))
		}
	}
	for _, names := range itemsOf(value.Get(spec, "mutually_exclusive")) {
		set, _ := countKeys(mapping, names)
		report(set > 1, "may have only one of", names)
	}
	for _, names := range itemsOf(value.Get(spec, "required_together")) {
		set, missing := countKeys(given, names)
		report(set > 0 && missing > 0, "needs all or none of", names)
	}
	for _, names := range itemsOf(value.Get(spec, "required_one_of")) {
		set, _ := countKeys(given, names)
		report(set == 0, "needs one of", names)
	}
	filled := value.Only(given, func(name string) bool { return !value.IsNull(value.Get(given, name)) })
	for key, names := range value.Pairs(value.Get(spec, "required_by")) {
		_, missing := countKeys(filled, names)
		report(missing > 0 && value.Get(filled, key.Value) != nil, "has "+key.Value+", so it needs", names)
	}
	for _, rule := range itemsOf(value.Get(spec, "required_if")) {
		if part := itemsOf(rule); len(part) >= 3 {
			report(breaksRequiredIf(given, part), "has this "+part[0].Value+", so it needs", part[2])
		}
	}
}

// breaksRequiredIf takes a rule: a key, its value, the keys that this needs, and optionally whether one is enough.
func breaksRequiredIf(given *yaml.Node, rule []*yaml.Node) bool {
	n := value.Get(given, rule[0].Value)
	set, missing := countKeys(given, rule[2])
	oneIsEnough := slices.ContainsFunc(rule[3:], jinja.Truth)
	return n != nil && isSame(n, rule[1]) && missing > 0 && (set == 0 || !oneIsEnough)
}

func countKeys(mapping, names *yaml.Node) (set, missing int) {
	set = lists.Count(textsOf(names), func(name string) bool { return value.Get(mapping, name) != nil })
	return set, len(textsOf(names)) - set
}
