package tasks

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

// Variables that no playbook and no inventory defines.
const (
	VarFacts    = "ansible_facts"
	VarHostVars = "hostvars"
	VarLeader   = "pgrun_leader"
)

// FactPrefix begins the name of each fact.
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

// Local reports whether a name of delegate_to stands for the controller.
func Local(host string) bool { return slices.Contains([]string{"localhost", "127.0.0.1", "::1"}, host) }
