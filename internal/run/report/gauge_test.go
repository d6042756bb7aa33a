package report

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/runner"
)

func gaugeEvent(host string, done int64) runner.Event {
	p := gauge.Progress{Rate: 1e8, IsMeasured: true,
		Reading: gauge.Reading{What: "copy", Unit: gauge.Bytes, Done: done, Total: 2e12}}
	return runner.Event{Event: runner.EventStart, Host: host, Step: "restore", Why: p.String(), Figures: p.Figures()}
}

func TestEachHostHasItsBar(t *testing.T) {
	term := newTerminal(&bytes.Buffer{}, func() (int, int) { return 80, 24 }, Options{})
	term.Event(gaugeEvent("db1", 5e11))
	term.Event(gaugeEvent("db2", 1e12))
	for columns, want := range map[int]string{
		80: "    [##########----------] copy: 1.0 TB of 2.0 TB, 100 MB/s, 2 h 47 min left",
		45: "    [#####-----] ~ 100 MB/s, 2 h 47 min left",
	} {
		if got := term.bottomLines(columns, 24); len(got) != 4 || got[3] != want {
			t.Errorf("got %q", got)
		}
	}
}

func TestLogsGetALineEachMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		path := filepath.Join(t.TempDir(), "log")
		log, err := Log(path)
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		plain := newPlain(&out, Options{})
		for second := range int64(3600) {
			log.Event(gaugeEvent("db1", second*1e8))
			plain.Event(gaugeEvent("db1", second*1e8))
			plain.tick()
			time.Sleep(time.Second)
		}
		text, _ := os.ReadFile(path)
		inFile, inPlain := bytes.Count(text, []byte(`"left_ms"`)), strings.Count(out.String(), "min left")
		if inFile != 60 || inPlain != 62 { // plain lines also come at 10, 20 and 40 s
			t.Errorf("%d lines in the file, %d plain ones", inFile, inPlain)
		}
	})
}

func TestStatusShowsWorkInProgress(t *testing.T) {
	var out bytes.Buffer
	status := Status(&out, Options{}, nil, []string{"db1", "db2"}, func(string) string { return "orders" })
	for _, host := range []string{"db1", "db2"} {
		e := gaugeEvent(host, 1e12)
		e.Event, e.Step = runner.EventNote, gauge.Subject
		status.Event(e)
	}
	status.Close()
	const line = "  [#####-----] copy: 1.0 TB of 2.0 TB, 100 MB/s, 2 h 47 min left\n"
	if !strings.HasSuffix(out.String(), "\n  in progress\n  db1"+line+"  db2"+line) {
		t.Error(out.String())
	}
}
