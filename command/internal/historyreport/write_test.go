package historyreport

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/logs/history"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

func TestText(t *testing.T) {
	begun := history.Run{ID: "1", Playbook: "exec", User: "ann@desk", Login: "admin", Began: at(1)}
	ended := begun
	ended.Ended, ended.Changed, ended.Failed = at(4), 2, true
	cut := history.Run{ID: "2", Cluster: "shop", Playbook: "site.yml\n2026 forged\x1b[2J", User: "bob@desk", Began: at(50)}
	r := scene{
		log:       before + "2" + stopping + promotion + "60 db1 boot\n" + rejoin,
		timelines: []history.Timeline{{Number: 2, Time: at(-9000), Leader: "db1"}, {Number: 3, Time: at(24), Leader: "db2"}},
		extra: []runner.Event{
			record.Event("db1", begun), record.Event("db1", ended), record.Event("db2", cut),
			record.Event("db2", history.Run{ID: "3", Cluster: "other", Began: at(9)}),
			record.Event("db2", history.FailedJob{What: "a full backup", Time: at(70)}),
			{Host: "db2", State: runner.Failed, Why: "cannot read /var/log"},
		},
	}.build(t)
	var stdout, stderr strings.Builder
	if err := WriteText(&stdout, &stderr, []Report{r}, time.UTC); err != nil {
		t.Fatal(err)
	}
	const want = `shop: since 2026-03-01T11:00:00Z
2026-03-01T12:00:01Z  run            exec by ann@desk (login admin): 2 changes on db1 in 3.0 s; it failed
2026-03-01T12:00:24Z  failover       from db1 to db2, timeline 3, 22 s without a leader
    cause: Patroni on db1 was stopped
    during exec by ann@desk
      12:00:02.000 db1 patroni: Stopping patroni.service - Runners to orchestrate a high-availability PostgreSQL...
2026-03-01T12:00:50Z  run            site.yml 2026 forged by bob@desk: changes on db2; it still runs, or was cut off
2026-03-01T12:01:00Z  boot           db1 booted; no shutdown was logged before
2026-03-01T12:01:10Z  backup-failed  a full backup failed on db2
Patroni's history has 1 promotion before that time: --since shows more.
warning: db2: its history is incomplete: cannot read /var/log
`
	if got := stdout.String() + stderr.String(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestJSONNamesHostsAndClocks(t *testing.T) {
	ahead := map[string]time.Duration{"db2": time.Minute}
	r := scene{log: before + timedOut + promotion, down: "db1", ahead: ahead}.build(t)
	var text strings.Builder
	if err := WriteJSON(&text, []Report{r}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`{"event":"history","cluster":"shop","time":"2026-03-01T12:01:23Z","kind":"failover","host":"db2",`,
		`"from":"db1","without_leader":{"ms":21000,"precision":"about"},"cause":"host-lost",`,
		`"lines":[{"host":"db2","time":"2026-03-01T12:01:22Z","service":"patroni","text":"WARNING: Request failed`,
		`{"event":"warning","cluster":"shop","host":"db1","why":"its history is missing: timeout","kind":"unreachable"}`,
		`"host":"db2","why":"its clock is 60 s ahead of this machine's`,
	} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("the output lacks %s:\n%s", want, text.String())
		}
	}
}
