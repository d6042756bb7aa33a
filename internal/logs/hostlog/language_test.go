package hostlog

import "testing"

func TestRoutineAndLevelInAnyLanguage(t *testing.T) {
	json := func(process, activity, text string) string {
		return `{"timestamp":"2026-03-10 12:00:01.000 UTC","ps":"` + activity + `","error_severity":"LOG","message":"` +
			text + `","backend_type":"` + process + `"}`
	}
	for _, c := range []struct {
		format    format
		record    string
		level     Level
		isRoutine bool
	}{
		{jsonFormat{}, json("not initialized", "", "Verbindung empfangen: Host=[local]"), Info, true},
		{jsonFormat{}, json("walsender", "authentication", "Verbindung autorisiert: Benutzer=a Datenbank=b"), Info, true},
		{jsonFormat{}, json("client backend", "idle", "Verbindungsende: Sitzungszeit: 0:00:00.051 Benutzer=a"), Info, true},
		{jsonFormat{}, json("checkpointer", "", "Checkpoint beginnt: immediate force wait"), Info, true},
		{jsonFormat{}, json("startup", "", "Logdatei »000000010000000000000003« aus Archiv wiederhergestellt"), Info, true},
		{jsonFormat{}, json("checkpointer", "", "checkpoints are occurring too frequently (9 seconds apart)"), Info, false},
		{jsonFormat{}, json("client backend", "authentication", `LDAP login failed for user \"uid=a\": x=y`), Info, false},
		{jsonFormat{}, json("client backend", "SELECT", "Dauer: 1200.1 ms  Anweisung: SELECT 1=1"), Info, false},
		{jsonFormat{}, json("startup", "", "invalid magic number 0000 in WAL segment 000000010000000000000003"), Info, false},
		{csvFormat{}, `2026-03-10 12:00:01.000 UTC,"a","b",7,"[local]",6b.6,1,"",,,0,ВАЖНО,57P03,"x",,,,,,,,,"","",,0`,
			Error, true},
		{csvFormat{}, `2026-03-10 12:00:01.000 UTC,,,7,,6b.6,1,,,,0,WARNUNG,01000,"x",,,,,,,,,"","startup",,0`,
			Warning, false},
		{stderrFormat{}, "[7] LOG:  00000: connection received: host=[local]", Info, true},
		{stderrFormat{}, "[7] LOG:  AUDIT: SESSION,1,1,DDL", Info, true},
		{stderrFormat{}, "[7] LOG:  00000: AUDIT: SESSION,1,1,DDL", Info, true},
		{stderrFormat{}, "[7] a@b [local] FATAL:  57P03: the database system is starting up", Error, true},
		{stderrFormat{}, "[7] FEHLER:  x", Error, false},
		{stderrFormat{}, "[7] 致命错误:  x", Error, false},
	} {
		if e := c.format.parse([]byte(c.record)); e.Level != c.level || e.Routine != c.isRoutine {
			t.Errorf("%s: level %s, routine %v", c.record, e.Level, e.Routine)
		}
	}
}

func TestTranslatedPartsContinueAMessage(t *testing.T) {
	for _, line := range []string{"[7] ORT:  f, a.c:1", "[7] ANWEISUNG:  SELECT", "[7] ASTUCE :  x", "[7] ПОДСКАЗКА:  x"} {
		if !(stderrFormat{}).continues([]byte(line)) {
			t.Errorf("%s is an entry of its own", line)
		}
	}
}
