package logfaults

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/logs/history"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/runner"
)

// culprit is the session whose process has crashed. The zero value is an unknown one.
type culprit struct{ role, database, client, application string }

var (
	crashedPID = regexp.MustCompile(`\(PID (\d+)\)`)
	// loggedApplication matches the line of log_connections.
	loggedApplication = regexp.MustCompile(`^connection authorized: .* application_name=(.*?)(?: SSL enabled .*)?$`)
)

// findCulprit looks for what the process has logged, such as its login: the postmaster logs only the PID. It goes back
// in growing steps, and gives up in a busy log.
func (l serverLog) findCulprit(ctx context.Context, c history.Crash) (found culprit) {
	const maxEntries = 30_000
	match := crashedPID.FindStringSubmatch(c.Message.Text)
	if match == nil {
		return found
	}
	pid, _ := strconv.Atoi(match[1])
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	q := hostlog.Query{Services: []hostlog.Service{hostlog.Postgres}, Since: c.Time, Routine: true}
	entries, isSeen := 0, false
	for back := 10 * time.Second; back < 24*time.Hour && !isSeen; back *= 8 {
		q.Since, q.Until = c.Time.Add(-back), q.Since
		for e, err := range hostlog.Read(ctx, l.reader, q) {
			if entries++; entries > maxEntries {
				return culprit{} // a later process may have had the same PID
			}
			if err != nil {
				return culprit{}
			}
			if e.Message.PID == pid {
				found, isSeen = found.withMessage(e.Message), true
			}
		}
	}
	return found
}

func (c culprit) withMessage(m hostlog.Message) culprit {
	if m.User == "" || m.User == "[unknown]" || strings.HasPrefix(m.Text, "disconnection: ") {
		return culprit{}
	}
	c.role, c.database, c.client = m.User, m.Database, m.Client
	if match := loggedApplication.FindStringSubmatch(m.Text); match != nil {
		c.application = match[1]
	}
	return c
}

// describe returns "" for an unknown session. A balancer hides its clients' addresses.
func (c culprit) describe(balancers []runner.Peer) string {
	if c.role == "" {
		return ""
	}
	text := `role "` + clean(c.role) + `" in database "` + clean(c.database) + `"`
	if c.application != "" {
		text += `, application "` + clean(c.application) + `"`
	}
	for _, p := range balancers {
		if p.Address.String() == c.client {
			return text + ", through " + p.Name
		}
	}
	if c.client == "[local]" {
		return text + ", on the Unix socket"
	}
	return strings.TrimSuffix(text+", from "+clean(c.client), ", from ")
}
