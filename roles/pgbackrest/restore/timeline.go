package restore

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/restoring"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

// latest is the timeline that PostgreSQL follows by default.
const latest = "latest"

// earlier returns the restores before this one that backups go back to.
func (j *job) earlier(past []restoring.Past, has repo.Stanza) []restoring.Past {
	return slices.DeleteFunc(slices.Clone(past), func(p restoring.Past) bool {
		return j.plan != nil && p.Began.Equal(j.plan.Began) || len(has.Backups) > 0 && p.At.Before(has.Backups[0].End())
	})
}

// along chooses the timeline that leads to the target. Each restore began one that lacks what was
// written between the moment it went back to and the restore itself.
func (t target) along(past []restoring.Past) (target, error) {
	t.past = past
	if t.timeline == latest || t.kind == "immediate" {
		return t, nil
	}
	if t.timeline != "" {
		number, err := strconv.Atoi(t.timeline)
		if i := slices.IndexFunc(past, func(p restoring.Past) bool { return number <= p.Timeline }); i >= 0 {
			t.until = past[i].At
		}
		return t, err
	}
	lacking := slices.DeleteFunc(slices.Clone(past), func(p restoring.Past) bool { return !p.To.Before(p.At) })
	switch {
	case t.kind == "default" || len(lacking) == 0:
		return t, nil
	case t.kind != "time":
		last := lacking[len(lacking)-1]
		return t, runner.Refusing("the cluster was restored at %s, and %s can mean something else before that than "+
			"after it", last.At.UTC().Format(time.RFC3339), t.text).
			Next("write -e timeline=%d for what there was before, or -e timeline=latest", last.Timeline)
	}
	if slices.ContainsFunc(lacking, func(p restoring.Past) bool { return t.at.After(p.To) && t.at.Before(p.At) }) {
		then := past[slices.IndexFunc(past, func(p restoring.Past) bool { return t.at.Before(p.At) })]
		t.timeline, t.until = strconv.Itoa(then.Timeline), then.At
	}
	return t, nil
}

// leads reports whether a backup is in the history of the target. It does not know all of them for
// sure, and leaves out those of which it is not: an older one has the same data, with more WAL.
func (t target) leads(b repo.Backup) bool {
	if !t.until.IsZero() && !b.End().Before(t.until) {
		return false
	}
	return !slices.ContainsFunc(t.past, func(p restoring.Past) bool {
		return (t.until.IsZero() || p.At.Before(t.until)) && b.End().After(p.To) && b.End().Before(p.At)
	})
}

// surely returns until when the restored data is certainly that of the timeline before it; zero is
// all of it.
func (t target) surely(from repo.Backup) time.Time {
	usual := t.timeline == "" || t.timeline == latest
	switch {
	case usual && t.kind == "time":
		return t.at
	case usual && t.kind == "default" && !t.incomplete:
		return time.Time{}
	}
	return from.End()
}

var timelineOf = regexp.MustCompile(`(?m)^Latest checkpoint's TimeLineID: +([0-9]+)$`)

// remember keeps when this restore was made, and which timeline the cluster had before: the restored
// server began the next one.
func (j *job) remember(ctx context.Context, h modules.Host) error {
	text, err := j.control(ctx, h, j.server.Data)
	if err != nil {
		return err
	}
	found := timelineOf.FindSubmatch(text)
	if found == nil {
		return fmt.Errorf("pg_controldata of %s prints no timeline: %.200q", j.server.Data, strings.TrimSpace(string(text)))
	}
	number, err := strconv.Atoi(string(found[1]))
	if err != nil {
		return err
	}
	done := restoring.Past{Began: j.plan.Began, To: j.plan.To, At: time.Now(), Timeline: number - 1}
	if done.To.IsZero() {
		done.To = done.At
	}
	return j.plan.Remember(ctx, h, j.View, &done)
}
