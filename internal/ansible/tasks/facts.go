package tasks

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

// Variables that pgrun defines at run time. They do not come from a playbook or an inventory.
const (
	VarFacts    = "ansible_facts"
	VarHostVars = "hostvars"
	VarLeader   = "pgrun_leader"
)

// FactPrefix is the prefix of every fact name.
const FactPrefix = "ansible_"

// factVariables returns the facts under both of their names: ansible_kernel and ansible_facts.kernel.
func factVariables(facts *yaml.Node) *yaml.Node {
	short := value.Map()
	vars := value.Set(value.Map(), VarFacts, short)
	for key, n := range value.Pairs(facts) {
		if name, ok := strings.CutPrefix(key.Value, FactPrefix); ok && key.Value != VarFacts {
			short.Content = append(short.Content, value.Text(name), n)
			vars.Content = append(vars.Content, key, n)
		}
	}
	return vars
}

// Local reports whether a delegate_to target is the controller.
func Local(host string) bool { return slices.Contains([]string{"localhost", "127.0.0.1", "::1"}, host) }
