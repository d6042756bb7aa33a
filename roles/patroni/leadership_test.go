package patroni_test

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func silenceMember(m *machine, address string) {
	m.Handle("GET", "http://"+address+":8008/*", func(modules.Request) (*modules.Response, error) { return nil, io.EOF })
}

// showMember returns a member's status after a change to its healthy cluster, whose leader is db1.
func showMember(t *testing.T, host string, change func(*machine), lost ...string) runner.Status {
	t.Helper()
	m, c := newMachine(t, "db1"), threeMembers(nil)
	apply(t, c, host, m, false)
	change(m)
	o := c.Observer(t, host, "patroni", m)
	o.Failed = lost
	status, err := c.Action(t, host, "patroni", "status").Show(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	return status
}

func findFinding(status runner.Status, text string) (runner.Finding, bool) {
	i := slices.IndexFunc(status.Findings, func(f runner.Finding) bool { return strings.Contains(f.String(), text) })
	if i < 0 {
		return runner.Finding{}, false
	}
	return status.Findings[i], true
}

func TestStatusReportsItsViewOfTheMembers(t *testing.T) {
	views := record.List[observed.Cluster](showMember(t, "db2", func(m *machine) { silenceMember(m, "10.0.0.13") }))
	want := fmt.Sprint([]observed.Cluster{{
		Leader: "db1", ReadsEtcd: true, Synchronous: true, PromisesFailover: true, Members: []observed.Member{
			{Name: "db1", Up: true, Primary: true, IsDetached: true},
			{Name: "db2", Up: true, Candidate: true, Synchronous: true},
		},
	}})
	if got := fmt.Sprint(views); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Without a view, the impact would be "no member is running" for a cluster that serves.
func TestStatusReportsItsViewBeforeAMajorUpgrade(t *testing.T) {
	status := showMember(t, "db1", func(m *machine) {
		m.Serve("GET", "http://10.0.0.11:8008/patroni", 200,
			`{"state":"running","role":"primary","server_version":150018,"patroni":{"version":"4.0.7","scope":"orders"}}`)
	})
	if !strings.Contains(fmt.Sprint(roletest.Causes(status)), "PostgreSQL 15 is running") {
		t.Errorf("causes: %q", roletest.Causes(status))
	}
	if views := record.List[observed.Cluster](status); len(views) != 1 || !views[0].Members[0].Primary {
		t.Errorf("views: %+v", views)
	}
}

func TestStatusNamesAPrimaryOutsidePatroni(t *testing.T) {
	for host, isSecond := range map[string]bool{"db2": true, "db1": false} {
		status := showMember(t, host, func(m *machine) {
			if err := m.Job(t.Context(), "patroni.service", "stop"); err != nil {
				t.Fatal(err)
			}
			m.Put("/var/lib/postgresql/17/orders/postmaster.pid", "77\n\n\n5432\n")
			m.Put("/proc/77/comm", "postgres\n")
		})
		if f, found := findFinding(status, "second primary"); found != isSecond || found && f.Kind != runner.FaultCause {
			t.Errorf("%s: %+v", host, status.Findings)
		}
	}
}

// The advice loses commits, so it is a cause only if the missing member's host is down.
func TestStatusQuotesWhyNoReplicaIsPromoted(t *testing.T) {
	const declines = "INFO: My wal position exceeds maximum replication lag\n" +
		"INFO: following a different leader because i am not the healthiest node\n"
	const follows = "INFO: no action. I am (db2), a secondary, and following a leader (db1)\n"
	for name, c := range map[string]struct {
		log  string
		lost []string
		want string
	}{
		"an election":       {strings.Repeat(declines, 5) + follows + declines, []string{"db1"}, "none"},
		"the host is down":  {strings.Repeat(declines, 5), []string{"db1"}, "cause"},
		"Patroni is silent": {strings.Repeat(declines, 5), nil, "symptom"},
	} {
		status := showMember(t, "db2", func(m *machine) {
			m.Answer(func(modules.Command) (string, error) { return c.log, nil }, "journalctl")
			silenceMember(m, "10.0.0.11")
			m.Serve("GET", "http://10.0.0.12:8008/cluster", 200, `{"members":[{"name":"db2","state":"running"}]}`)
		}, c.lost...)
		got := "none"
		if f, found := findFinding(status, "exceeds maximum replication lag"); found {
			got = map[runner.FaultKind]string{runner.FaultCause: "cause", runner.FaultSymptom: "symptom"}[f.Kind]
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s: %+v", name, got, c.want, status.Findings)
		}
	}
}

func TestASecondPrimaryWithAHungPatroniIsNotLeftToSite(t *testing.T) {
	for silence, hangs := range map[error]bool{&neterr.NoAnswerError{}: true, syscall.ECONNREFUSED: false} {
		status := showMember(t, "db2", func(m *machine) {
			m.Handle("GET", "http://10.0.0.12:8008/*", func(modules.Request) (*modules.Response, error) { return nil, silence })
			m.Put("/var/lib/postgresql/17/orders/postmaster.pid", "77\n\n\n5432\n")
			m.Put("/proc/77/comm", "postgres\n")
		})
		f, _ := findFinding(status, "second primary")
		if f.Certain != hangs || strings.Contains(f.String(), "KILL") != hangs || strings.Contains(f.String(),
			"site.yml") == hangs {
			t.Errorf("%v: %+v", silence, f)
		}
	}
}
