package diskuse

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules/quote"
)

// logName matches the files that are certainly logs, and need no quotes. Anything else may be somebody's only copy.
var logName = regexp.MustCompile(
	`^[\w/.@-]*(\.log|/syslog|/messages|/postgresql-[\w-]*\.(json|csv))([.-]\d+)?(\.gz)?$`)

// maxLogs is how many files one command empties: PostgreSQL has one for each day of the week.
const maxLogs = 7

// adviseOnLogs empties the largest logs. Deleting one that is open would free nothing.
func (s survey) adviseOnLogs(ctx context.Context, p place) advice.Text {
	save, largest := advice.Say("copy the messages that you need to another disk, then "), p.findLargest()
	if isWithin(largest, "/var/log/journal") {
		return save.RunOn(s.Host.Name, "sudo journalctl --rotate --vacuum-size=64M").Say(orEnlarge)
	}
	var owner string
	var files []string
	for _, e := range p.sortEntries() {
		if len(files) == maxLogs || !isWithin(e.path, largest) || !logName.MatchString(e.path) {
			continue
		}
		if stat, _ := s.Lstat(ctx, e.path); stat != nil && stat.Mode.IsRegular() && (owner == "" || stat.Owner == owner) {
			owner, files = stat.Owner, append(files, e.path)
		}
	}
	if len(files) == 0 {
		return advice.Say("free some space by moving old files to another disk; ").Add(s.adviseListing()).Say(orEnlarge)
	}
	// As their owner, who could replace one by a link.
	empty := "sudo -u " + quote.ShellIfNeeded(owner) + " truncate --no-create --size=0 " + strings.Join(files, " ")
	return save.RunOn(s.Host.Name, empty).Say("; then have the service log less" + orEnlarge)
}
