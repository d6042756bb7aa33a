package region

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/member"
)

// tryPublisher logs in to the publisher as the apply worker would, and runs nothing there. The connection string
// contains a password, so it never leaves psql. A subscription by a foreign server has none, and is not tried.
const tryPublisher = `SELECT subconninfo AS publisher, subconninfo IS NOT NULL AS has_conninfo
  FROM pg_catalog.pg_subscription s, pg_catalog.pg_database d
  WHERE subname OPERATOR(pg_catalog.=) :'name' AND subdbid OPERATOR(pg_catalog.=) d.oid
    AND datname OPERATOR(pg_catalog.=) pg_catalog.current_database() \gset
\setenv PGOPTIONS
\setenv PGCONNECT_TIMEOUT 5
\if :has_conninfo
\connect :publisher
\endif
`

// tryPublishers returns advice for each enabled subscription whose publisher this member cannot connect to.
func (j *job) tryPublishers(ctx context.Context, own *census.Census) (advice []string) {
	if rest.Delay(j.Host) > 0 { // a delayed replica is never promoted, and its subscriptions are out of date
		return nil
	}
	for _, d := range own.Databases {
		for _, s := range d.Subscriptions {
			if !s.Enabled {
				continue
			}
			script := member.Server(j.View).Script(ctx, j, d.Name, tryPublisher, map[string]string{"name": s.Name})
			if _, err := j.Query(ctx, script.Command()); err != nil {
				advice = append(advice, fmt.Sprintf("let %s connect to the publisher of the subscription %s in %s, or "+
					"disable the subscription on the source: %s", j.Host.Name, s.Name, d.Name, psqlError(err)))
			}
		}
	}
	return advice
}

func psqlError(err error) string {
	exit, is := errors.AsType[*modules.ExitError](err)
	if !is {
		return err.Error()
	}
	text := exit.Stderr
	if _, cause, found := strings.Cut(text, `\connect: `); found {
		text = cause
	}
	return strings.Join(strings.Fields(text), " ")
}

// subscriptionTimeout covers several of the launcher's attempts, which are 5 s apart.
const subscriptionTimeout = 30 * time.Second

// awaitSubscriptions warns about subscriptions that have not resumed after the promotion. Their publishers retain the
// changes.
//
// Bounded: a worker only has to connect, not to catch up.
func (j *job) awaitSubscriptions(ctx context.Context) error {
	const read = `SELECT coalesce(pg_catalog.json_agg(subname), '[]') FROM pg_catalog.pg_subscription s WHERE subenabled
  AND NOT EXISTS (SELECT FROM pg_catalog.pg_stat_subscription w
    WHERE w.subid OPERATOR(pg_catalog.=) s.oid AND w.received_lsn IS NOT NULL);
`
	var idle []string
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		if err := member.Server(j.View).Query(ctx, r, "postgres", read, nil, &idle); err != nil {
			return "", err
		}
		return strings.Join(idle, ", "), nil
	}
	wait := modules.Until{Name: "all subscriptions are receiving", Met: met, Deadline: subscriptionTimeout, Optional: true}
	if err := j.Ensure(ctx, wait); err != nil {
		return err
	}
	if len(idle) > 0 {
		j.Warn("these subscriptions receive nothing on %s yet, and their publishers keep the WAL meanwhile: %s; %s",
			j.Host.Name, census.List(idle), member.Logs(j.View).QuoteErrors(ctx, j, isSubscriptionError))
	}
	return nil
}

// isSubscriptionError reports whether a subscription's worker has logged why it cannot start.
func isSubscriptionError(m hostlog.Message) bool {
	return m.Severity == "ERROR" && strings.HasPrefix(m.Process, "logical replication") ||
		subscriptionError.MatchString(m.Text)
}

// subscriptionError serves the format stderr, which does not name the process.
var subscriptionError = regexp.MustCompile(`could not (connect to the publisher|start WAL streaming)[^\n]*|` +
	`logical replication target relation[^\n]*`)
