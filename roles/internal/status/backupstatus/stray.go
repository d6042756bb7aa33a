package backupstatus

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/runner"
)

// strayTimelines are the archive's timelines after the leader's current one.
type strayTimelines struct {
	leader          string
	current, newest int
}

func (s strayTimelines) describe(v *runner.View, members rest.Snapshot, filled []Repository) runner.Finding {
	f := runner.Finding{
		Code: fault.ArchiveTimelineAhead, Layer: runner.LayerArchive, Hinders: runner.Restore,
		Harm: "a restore would follow another server's timeline",
	}
	cure := advice.Say("do not restart any member yet; to start a newer timeline, ").Run("switchover.yml")
	// A switchover needs a healthy cluster.
	if stranded := s.listStranded(v, members); len(stranded) > 0 || v.Size("postgres") == 1 {
		f.Hosts, f.Kind, cure = stranded, runner.FaultCause, s.adviseMove(v, members, filled)
	}
	what := fmt.Sprintf("the archive has timeline %d, but the leader %s is on timeline %d", s.newest, s.leader, s.current)
	return f.Cure(what, cure).
		Explain("Another server was promoted. A member that starts follows the newest timeline and fails.")
}

// listStranded returns the replicas that do not stream from the leader.
func (s strayTimelines) listStranded(v *runner.View, members rest.Snapshot) []string {
	return slices.DeleteFunc(runner.Names(v.Group("postgres")), func(name string) bool {
		return name == s.leader || slices.Contains(members.Senders(), rest.Sender{Name: name, State: "streaming"})
	})
}

// adviseMove deletes nothing, since the files may have the only copy of commits. The repositories come first, or a
// member would fetch the history file again.
func (s strayTimelines) adviseMove(v *runner.View, members rest.Snapshot, filled []Repository) advice.Text {
	var steps []advice.Text
	for _, p := range filled {
		if p.Dir == "" {
			steps = append(steps, advice.Say(fmt.Sprintf("move everything named %s out of archive/%s in %s",
				strings.Join(s.listPatterns(), " or "), v.Cluster, p)))
			continue
		}
		steps = append(steps, advice.RunOn(v.Host.Name, s.formatMove(p.Dir+"/archive/"+v.Cluster, p.Dir+"/"+v.Cluster)))
	}
	for _, member := range v.Group("postgres") {
		// A server that is on such a timeline, as a silent one may be, needs its files to be rewound.
		if node, responds := members.Nodes[member.Name]; !responds || node.Timeline > s.current {
			continue
		}
		for _, c := range member.Claims {
			if c.Role == "postgres" && len(c.Folders) > 0 { // the first is the data directory
				steps = append(steps, advice.RunOn(member.Name, s.formatMove(c.Folders[0]+"/pg_wal", c.Folders[0])))
			}
		}
	}
	return advice.Say("to set that timeline's files aside, ").Add(advice.Join(steps, "; then "))
}

// formatMove returns a command that moves the timelines' files from below dir to PREFIX.timeline-N. In pg_wal that
// includes the status files, since the next promotion reuses the number.
func (s strayTimelines) formatMove(dir, prefix string) string {
	aside := quote.ShellIfNeeded(fmt.Sprintf("%s.timeline-%d", prefix, s.newest))
	const move = `sudo install -d -m 700 %s && sudo find %s \( -name '%s' \) -prune -exec mv --backup=t -t %[1]s {} +`
	return fmt.Sprintf(move, aside, quote.ShellIfNeeded(dir+"/"), strings.Join(s.listPatterns(), "' -o -name '"))
}

func (s strayTimelines) listPatterns() (patterns []string) {
	for timeline := s.current + 1; timeline <= s.newest; timeline++ {
		patterns = append(patterns, fmt.Sprintf("%08X*", timeline))
	}
	return patterns
}
