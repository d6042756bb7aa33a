package watch

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/hostcmd/failover"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// FindStopped reports a watch that is installed and does not run. One that systemd is restarting counts as running.
func FindStopped(ctx context.Context, o *runner.Observer) []runner.Finding {
	state, err := o.Unit(ctx, unit)
	if err != nil || state.LoadState == "not-found" || state.Running() {
		return nil
	}
	f := runner.Finding{Code: fault.WatchDown, Object: unit, Hosts: []string{o.Host.Name}}
	return []runner.Finding{f.Cure(unit+" is "+state.ActiveState, advice.Run("site.yml")).
		Explain("Without it, a failover waits until the leader key has expired.")}
}

// FindLostCommits reports the rewinds of this member whose WAL may hold acknowledged commits. Such a record does
// not keep the member from working, so it ends no wait.
func FindLostCommits(ctx context.Context, o *runner.Observer, data string) (findings []runner.Finding) {
	root := data + failover.DiscardedSuffix
	names, _ := o.ReadDir(ctx, root) // most members have none
	for _, name := range names {
		directory := root + "/" + name
		why, err := o.ReadFile(ctx, directory+"/"+failover.LossFile, modules.MaxFile)
		if err != nil {
			continue
		}
		f := runner.Finding{Code: fault.CommitsLost, Object: directory, Hosts: []string{o.Host.Name}}
		cure := advice.Say("recover what you need from there, and then ").RunOn(o.Host.Name, "sudo rm -r "+directory)
		findings = append(findings, f.Cure("acknowledged commits may be missing on the leader", cure).
			Explain("%s See %s on %s.", strings.TrimSpace(string(why)), directory, o.Host.Name))
	}
	return findings
}
