package report

import (
	"bytes"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/runner"
)

func TestWidth(t *testing.T) {
	for text, want := range map[string]int{"": 0, "abc": 3, "ä": 1, "a\u0308": 1, "数据库": 6, "ｶﾅ": 2, "Ａ": 2, "🐘": 2, "a\u200db": 2} {
		if got := displayWidth(text); got != want {
			t.Errorf("%q: got %d, want %d", text, got, want)
		}
	}
}

func TestCutAndPadKnowWideCharacters(t *testing.T) {
	for _, c := range []struct {
		text string
		to   int
		want string
	}{{"数据库", 6, "数据库"}, {"数据库", 5, "数据~"}, {"数据库", 4, "数~ "}, {"abc", 5, "abc  "}, {"abcdef", 3, "ab~"}, {"ab", 1, "~"}, {"ab", 0, ""}} {
		if got := padRight(truncateTo(c.text, c.to), c.to); got != c.want {
			t.Errorf("%s to %d: got %q, want %q", c.text, c.to, got, c.want)
		}
	}
}

// allEventKinds has events of every kind, with names and texts of any length.
func allEventKinds() []runner.Event {
	no := false
	hosts := []string{"db1", "database-primary-frankfurt-rack-17-node-3.example.internal", "数据库服务器一", "lb\t1"}
	text := "wartet auf ファイルを書き込む and a quorum of its members"
	list := []runner.Event{{Event: runner.EventNote, Why: text}, {Event: runner.EventPlay, Play: "資料庫"}}
	recap := runner.Event{Event: runner.EventRecap, OK: &no, Check: &no, Hosts: map[string]runner.Counts{}}
	for _, host := range hosts {
		changed, failed := step(host, "os", text, runner.Changed), step(host, "os", text, runner.Failed)
		changed.Why, changed.MS, failed.MS = text, 1500, 91_000
		failed.Failure = &runner.Failure{Output: text, Argv: []string{"systemctl", text},
			Problem: advice.Problem{What: advice.Say(text), Steps: []advice.Text{advice.Say(text)}, IsHint: true}}
		list = append(list, runner.Event{Event: runner.EventStart, Host: host, Role: "os", Step: text}, changed, failed,
			runner.Event{Event: runner.EventReport, Host: host, Why: text})
		recap.Hosts[host] = runner.Counts{Failed: 1}
	}
	return append(list, recap)
}

func TestNoLineIsWiderThanTheTerminal(t *testing.T) {
	for _, columns := range []int{60, 80, 120, 200} {
		var out bytes.Buffer
		term := newTerminal(&out, func() (int, int) { return columns, 24 }, Options{})
		for _, e := range allEventKinds() {
			term.Event(e)
			for _, l := range term.bottomLines(columns, 24) {
				if displayWidth(l) > columns || e.Event == runner.EventStart && !strings.Contains(l, "0.0 s") &&
					!strings.Contains(l, "more") {
					t.Errorf("%d columns, live: %q", columns, l)
				}
			}
		}
		if err := term.Close(); err != nil {
			t.Fatal(err)
		}
		for l := range strings.Lines(strings.TrimPrefix(out.String(), "\r\x1b[J")) {
			if l = strings.TrimSuffix(l, "\n"); displayWidth(l) > columns && !strings.Contains(l, "example.internal") {
				t.Errorf("%d columns: %d: %q", columns, displayWidth(l), l)
			}
		}
	}
}

func TestCommandsAreNotWrapped(t *testing.T) {
	const command = "`sudo -u postgres pgbackrest --stanza=orders start`"
	for room := minWrapWidth; room < 100; room++ {
		const text = "when the work is done, run " + command + ", then look again"
		lines := wrapText(text, room)
		if !strings.Contains(strings.Join(lines, "\n"), command) {
			t.Errorf("%d columns: %q", room, lines)
		}
	}
}
