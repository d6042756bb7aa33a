package historyreport

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/logs/history"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

var zero = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func at(seconds float64) time.Time { return zero.Add(time.Duration(seconds * float64(time.Second))) }

// scene is a cluster of db1 and db2 with a ttl of 20 s. db1 is the leader until second 0, and history runs at 600.
type scene struct {
	// log has lines of "SECOND HOST SOURCE TEXT". The sources "leads" and "follows" stand for Patroni's loop until the
	// second in TEXT; "boot" and "shutdown" for systemd's marks.
	log       string
	down      string // a host that is unreachable
	ahead     map[string]time.Duration
	timelines []history.Timeline
	restores  []history.Restore
	extra     []runner.Event
}

const (
	before = "-60 db1 leads 0\n-60 db2 follows 0\n"
	// promotion is how db2 takes over once the lock has expired.
	promotion = "23 db2 patroni INFO: promoted self to leader by acquiring session lock\n25 db2 leads 600\n"
	timedOut  = "22 db2 patroni WARNING: Request failed to db1: GET https://10.0.0.1:8008/patroni " +
		"(Caused by ConnectTimeoutError('Connection to 10.0.0.1 timed out. (connect timeout=2)'))\n"
	refused = "22 db2 patroni WARNING: Request failed to db1: GET https://10.0.0.1:8008/patroni " +
		"([Errno 111] Connection refused)\n"
	rejoin = "100 db1 follows 600\n"
)

func (s scene) parseLog(t *testing.T, host string) (entries []hostlog.Entry, boots []history.Boot) {
	var shutdown history.Line
	for line := range strings.Lines(s.log) {
		f := strings.SplitN(strings.TrimSpace(line)+" ", " ", 4)
		if len(f) < 4 || f[1] != host {
			continue
		}
		second, err := strconv.ParseFloat(f[0], 64)
		if err != nil {
			t.Fatal(err)
		}
		e := hostlog.Entry{Time: at(second).Add(s.ahead[host]), Service: hostlog.Service(f[2]), Text: strings.TrimSpace(f[3])}
		switch f[2] {
		case "leads", "follows":
			other := map[string]string{"db1": "db2", "db2": "db1"}[host]
			role := map[string]string{
				"leads": "the leader with the lock", "follows": "a secondary, and following a leader (" + other + ")",
			}
			for until, _ := strconv.ParseFloat(e.Text, 64); second <= until; second += 5 {
				entries = append(entries, hostlog.Entry{
					Time: at(second).Add(s.ahead[host]), Service: hostlog.Patroni,
					Text: fmt.Sprintf("INFO: no action. I am (%s), %s", host, role[f[2]]),
				})
			}
		case "shutdown":
			shutdown = history.Line{Time: e.Time, Text: "Stopped target"}
		case "boot":
			boots = append(boots, history.Boot{Line: history.Line{Time: e.Time, Text: "Reached target"}, Shutdown: shutdown})
		case "postgres":
			e.Message, _ = hostlog.ParseMessage(strings.Replace(e.Text, ": ", ":  ", 1))
			entries = append(entries, e)
		case "systemd":
			e.Service, e.BySystemd, e.Source = hostlog.Patroni, true, "patroni.service"
			fallthrough
		default:
			entries = append(entries, e)
		}
	}
	slices.SortStableFunc(entries, func(a, b hostlog.Entry) int { return a.Time.Compare(b.Time) })
	return entries, boots
}

// build takes the way of a real run: from the lines, through records, to the report.
func (s scene) build(t *testing.T) Report {
	t.Helper()
	period := history.Period{Since: at(-3600)}
	c := NewCollector(period, func() time.Time { return at(600) })
	var peers []runner.Peer
	for _, host := range []string{"db1", "db2"} {
		if peers = append(peers, runner.Peer{Name: host, Groups: []string{"postgres"}}); host == s.down {
			c.Event(runner.Event{Host: host, Failure: &runner.Failure{Problem: advice.Problem{Kind: advice.KindUnreachable,
				What: advice.Say("timeout")}}})
			continue
		}
		entries, boots := s.parseLog(t, host)
		now := at(600).Add(s.ahead[host])
		member, terms, err := history.CollectTerms(func(q hostlog.Query, visit func(hostlog.Entry)) error {
			for _, e := range entries {
				if slices.Contains(q.Services, e.Service) && (history.Period{Since: q.Since, Until: q.Until}).Includes(e.Time) {
					visit(e)
				}
			}
			return nil
		}, period, boots, now)
		if err != nil {
			t.Fatal(err)
		}
		var status runner.Status
		record.Add(&status, history.Clock{Now: now})
		record.Add(&status, member)
		record.Add(&status, terms...)
		record.Add(&status, boots...)
		record.Add(&status, history.Patroni{
			TTL: 20 * time.Second, Silence: 4 * time.Second,
			HasTimelines: true, Timelines: s.timelines, Restores: s.restores,
		})
		for _, r := range status.Records {
			c.Event(runner.Event{Event: runner.EventRecord, Host: host, Action: history.Action, Record: r})
		}
	}
	for _, e := range s.extra {
		e.Action = history.Action
		c.Event(e)
	}
	return c.Build("shop", peers, func(string) bool { return true })
}

// summarize returns the changes of leader as "KIND FROM>TO CAUSE GAP".
func summarize(r Report) string {
	var list []string
	for _, e := range r.Entries {
		if e.Kind == KindBoot || e.Kind == KindRun {
			continue
		}
		text := fmt.Sprintf("%s %s>%s %s", e.Kind, e.From, e.Host, e.Cause)
		if gap := e.WithoutLeader; gap != nil {
			text += fmt.Sprintf(" %s %d", gap.Precision, gap.MS/1000)
		}
		list = append(list, toOneLine(text))
	}
	return strings.Join(list, "; ")
}
