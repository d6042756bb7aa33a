package imports

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/runner"
)

// describeLostSwitch returns "" unless etcd has a switchover that the leader lacks, after a failover to an asynchronous
// replica. Each side may then have rows that the other lacks, so the operator chooses.
func describeLostSwitch(plan *importstate.Plan, blocked []string) (what, detail string) {
	if plan == nil || plan.Phase != importstate.Switched {
		return "", ""
	}
	lost := slices.DeleteFunc(slices.Clone(blocked), func(name string) bool {
		return !slices.Contains(plan.Databases, name)
	})
	if len(lost) == 0 {
		return "", ""
	}
	if plan.IsForced {
		return "the switchover without the source has not opened " + journald.Clean(strings.Join(lost, ", ")), ""
	}
	return "a failover has lost the commit that opened " + journald.Clean(strings.Join(lost, ", ")),
		"Both sides block connections, and this cluster may lack the last rows and sequence values."
}

func adviseOnLostSwitch() advice.Text {
	return advice.Say("to open the source as it is, ").Run("import-undo.yml", "-e", "ignore=rows").
		Say("; or, to open this cluster as it is, ").Run("import-switchover.yml", "-e", "ignore=source")
}

// checkLostSwitch reports whether the switchover is lost, and refuses unless the run has that value of -e ignore.
func (p *participant) checkLostSwitch(ctx context.Context, choice string) (isLost bool, err error) {
	if !p.isIn(importstate.Switched) {
		return false, nil
	}
	var blocked []string
	const read = "SELECT pg_catalog.to_json(" + member.SelectBlocked + ");\n"
	if err := member.Server(p.View).Query(ctx, p, "postgres", read, nil, &blocked); err != nil {
		return false, err
	}
	what, detail := describeLostSwitch(p.plan, blocked)
	if what == "" {
		return false, nil
	}
	if !p.ignores(choice) {
		return true, runner.Refusing("%s", what).Because("%s", strings.TrimSuffix(detail, ".")).
			Next("%s", adviseOnLostSwitch())
	}
	p.Warn("accepted by -e ignore=%s: %s", choice, strings.TrimSuffix(what+". "+detail, ". "))
	return true, nil
}
