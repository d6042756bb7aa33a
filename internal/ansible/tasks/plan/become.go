package plan

import (
	"cmp"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
)

// MayBecome reports whether the host may run a task of the play as another user than the one who runs pgrun.
func (a *Assignment) MayBecome() bool {
	a.planner.mu.Lock()
	defer a.planner.mu.Unlock()
	return a.walked.mayBecome
}

// recordBecome notes a task that may change its user. A value that only the host can compute counts as a change.
func (r *taskScan) recordBecome(f tasks.Frame) {
	if r.mayBecome || r.task.Steers() || f.DelegateTo != nil {
		return
	}
	s := r.newStaticScope(f)
	evaluate := func(variable string, keyword *yaml.Node, otherwise string) string {
		n, _ := s.Defined(variable)
		if n = cmp.Or(n, keyword); n == nil {
			return otherwise
		}
		if n = s.ifKnown(s.Render(n)); n == nil {
			return ""
		}
		if value.IsNull(n) {
			return otherwise
		}
		return n.Value
	}
	becomes := evaluate("ansible_become", f.Become, strconv.FormatBool(r.Settings.Become))
	if slices.Contains([]string{"false", "no", "off", "0", "n", "f"}, strings.ToLower(becomes)) {
		return
	}
	name := evaluate("ansible_become_user", f.BecomeUser, cmp.Or(r.Settings.BecomeUser, "root"))
	current, _ := user.Current()
	r.mayBecome = current == nil || name != current.Username
}
