package plan

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/commands"
)

// warnOfLackingFacts reports the facts of a template that Ansible has and pgrun lacks. Under "is defined" or "default"
// they cause no error, only another result.
func (r *taskScan) warnOfLackingFacts(uses jinja.Uses, pos config.Pos) {
	for _, path := range listPossibleFacts(uses) {
		fact := commands.FindLackingFact(path)
		if fact == "" {
			continue
		}
		if own, _ := r.scope.Defined(tasks.FactPrefix + path[0]); own == nil && !r.host.set[tasks.FactPrefix+path[0]] {
			r.Library.Problems.Warn(pos, "", "pgrun lacks Ansible's fact %s, so it is undefined here: get the value with "+
				"a command, or set the variable", tasks.FactPrefix+fact)
		}
	}
}

// listPossibleFacts returns the paths, without prefix, that a template may read in the facts of any host.
func listPossibleFacts(uses jinja.Uses) (paths [][]string) {
	// As in ansible_facts[name].speed, 'lvm' in ansible_facts, or hostvars[h].ansible_facts.lvm.
	computed := slices.Contains(uses.Words, tasks.VarFacts)
	for _, path := range uses.Variables {
		if name, is := strings.CutPrefix(path[0], tasks.FactPrefix); path[0] == tasks.VarFacts {
			computed, paths = computed || len(path) == 1, append(paths, path[1:])
		} else if is {
			paths = append(paths, append([]string{name}, path[1:]...))
		}
	}
	for at, word := range uses.Words {
		if name, is := strings.CutPrefix(word, tasks.FactPrefix); is || computed && !isKeyOfVariable(uses, word) {
			paths = append(paths, append([]string{name}, uses.Words[at+1:min(at+2, len(uses.Words))]...))
		}
		if computed && !isKeyOfVariable(uses, word) {
			paths = append(paths, []string{"*", word})
		}
	}
	return paths
}

func isKeyOfVariable(uses jinja.Uses, word string) bool {
	for _, path := range uses.Variables {
		if path[0] != tasks.VarHostVars && slices.Contains(path[1:], word) {
			return true
		}
	}
	return false
}
