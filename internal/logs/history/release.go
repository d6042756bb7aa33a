package history

import (
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
)

// Release is the line in which a replica's pre_promote command reports that the leader key was taken from its holder
// before it expired, by the watch or by failover.yml.
type Release struct {
	Line
	Leader string // the old one
	Reason string
}

var (
	releaseLine = regexp.MustCompile(`^pgrun: the leader key of (\S+) was released early: (.+)`)
	// cancelLine follows a promotion that was announced and did not happen. If pre_promote has passed the key on and
	// exits before the next HA loop, its exit code is all that Patroni logs.
	cancelLine = regexp.MustCompile(`^(?:WARNING: Releasing the leader key voluntarily because the pre-promote|` +
		`INFO: lost leader before promote|INFO: pre_promote script .* exited with -?[1-9])`)
)

func parseRelease(e hostlog.Entry) (Release, bool) {
	line := newLine(e)
	found := releaseLine.FindStringSubmatch(line.Text)
	if found == nil || e.Service != hostlog.Patroni {
		return Release{}, false
	}
	return Release{Line: line, Leader: found[1], Reason: found[2]}, true
}

// HadKey reports whether the member was promoted because the leader key already had its name.
func (t *Term) HadKey() bool {
	return t.Start == Promoted && strings.HasSuffix(t.First.Text, " had the session lock")
}
