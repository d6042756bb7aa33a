package hostlog

import (
	"strings"
	"testing"
	"time"
)

func readSample(t *testing.T, h *testHost, since time.Time) Sample {
	t.Helper()
	s, err := ReadSample(t.Context(), h, since)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

const usualDirectory = "log_directory = '" + postgresLogDir + "'"

func TestASampleHasTheSessionInEachFormat(t *testing.T) {
	for _, c := range []struct{ destination, extension, text string }{
		{"stderr,jsonlog", "json", errorAsJSON}, {"csvlog", "csv", errorAsCSV},
		{"stderr", "log", strings.ReplaceAll(errorAsText, "[local] ", "[local]   55000 ")},
	} {
		h := newHost()
		h.configure(usualDirectory, "log_destination = '"+c.destination+"'", "log_line_prefix = '%m [%p] %q%u@%d %-9h %e '")
		h.putLog("postgresql-Tue."+c.extension, c.text)
		s := readSample(t, h, noon)
		if len(s.Entries) != 1 {
			t.Fatalf("%s: %+v", c.destination, s)
		}
		m := s.Entries[0].Message
		if got := strings.Join([]string{m.State, m.User, m.Database, m.Client, m.Hint}, " "); m.PID != 1464 ||
			got != "55000 app shop [local] Wait." || !strings.HasPrefix(m.Statement, `SELECT "f"(`) {
			t.Errorf("%s: %+v", c.destination, m)
		}
	}
}

func TestBothParsersOfJSONAgree(t *testing.T) {
	line := strings.Replace(errorAsJSON, "recovery", `\"hint\":\"forged\\`, 1)
	if fast, full := (jsonFormat{}).parseFast(line), (jsonFormat{}).parse([]byte(line)); fast.Message != full.Message {
		t.Errorf("%+v, want %+v", fast.Message, full.Message)
	}
}

func listErrors(from, until, perSecond int) string {
	var log strings.Builder
	for second := from; second < until; second++ {
		line := strings.Replace(jsonLine(second, strings.Repeat("x", 400)), `"LOG"`, `"ERROR","state_code":"53200"`, 1)
		log.WriteString(strings.Repeat(line, perSecond))
	}
	return log.String()
}

func TestASampleCrossesARotation(t *testing.T) {
	h := newHost()
	h.configure(usualDirectory, "log_destination = jsonlog")
	h.PutBack(postgresLogDir+"/postgresql-Mon.json", listErrors(-50, 100, 20), noon.Add(100*time.Second))
	h.putLog("postgresql-Tue.json", listErrors(100, 200, 20)+`{"timestamp":"2026-`)
	if s := readSample(t, h, noon); len(s.Entries) != 4000 || !s.WholeSince.IsZero() {
		t.Errorf("%d entries, whole since %s", len(s.Entries), s.WholeSince)
	}
}

func TestALargeLogIsReadInPieces(t *testing.T) {
	h := newHost()
	h.configure(usualDirectory, "log_destination = jsonlog")
	h.putLog("postgresql-Tue.json", listErrors(0, 60, 2000))
	s := readSample(t, h, noon)
	if n := len(s.Entries); n > 10000 || s.Entries[0].Time.Sub(noon) > 30*time.Second ||
		s.WholeSince.Sub(noon) != 56*time.Second {
		t.Errorf("%d entries from %s, whole since %s", n, s.Entries[0].Time, s.WholeSince)
	}
}

func TestASampleNamesTheSettingThatHidesErrors(t *testing.T) {
	h := newHost()
	h.configure("logging_collector = 'off'")
	if got := readSample(t, h, noon).Obstacle; got != "logging_collector is off" {
		t.Error(got)
	}
}

func TestLevelsThatHideErrors(t *testing.T) {
	for setting, isHidden := range map[string]bool{
		"": false, "warning": false, "FATAL": true, "backend:log, warning": true, "panic, backend:error": false,
		"fatal, autovacuum:debug1": true, "error,archiver:panic": false,
	} {
		if got := findObstacle(map[string]string{"log_min_messages": setting}); (got != "") != isHidden {
			t.Errorf("%q: %q", setting, got)
		}
	}
}
