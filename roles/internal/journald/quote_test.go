package journald

import (
	"strings"
	"testing"
)

func TestErrorsAreTheLinesThatMatter(t *testing.T) {
	for name, c := range map[string]struct{ log, want string }{
		"etcd's JSON": {`{"level":"info","ts":"2026-01-01T10:00:00Z","msg":"no FATAL error: here"}
{"level":"warn","msg":"slow disk"}
{"level":"fatal","ts":"2026-01-01T10:00:00Z","msg":"failed to read \"WAL\"","error":"crc mismatch","stacktrace":"a\nb"}
etcd.service: Main process exited, code=exited, status=1/FAILURE`, `failed to read "WAL": crc mismatch`},
		"a panic once": {`{"level":"panic","msg":"failed to open database","error":"invalid database"}
panic: failed to open database
	runtime/panic.go:770 +0x132`, "failed to open database: invalid database"},
		"a bare panic": {"panic: freepages: failed\ngoroutine 1 [running]:", "panic: freepages: failed"},
		"PgBouncer, twice": {`2026-01-01 10:00:00.123 UTC [71] FATAL cannot load config file
2026-01-01 10:00:02.456 UTC [75] FATAL cannot load config file`, "FATAL cannot load config file"},
		"HAProxy": {"[ALERT]    (812) : config : unknown keyword 'x'", "[ALERT] config : unknown keyword 'x'"},
		"pgBackRest": {"2026-01-01 10:00:00.123 P00  ERROR: [056]: unable to find primary",
			"ERROR: [056]: unable to find primary"},
		"killed": {"WARNING: slow\npatroni.service: Main process exited, code=killed, status=9/KILL",
			"patroni.service: Main process exited, code=killed, status=9/KILL"},
		"an error without a severity": {`Started exporter.service - Exporter.
exporter: unknown flag --x
exporter.service: Main process exited, code=exited, status=2/INVALIDARGUMENT
exporter.service: Failed with result 'exit-code'.`,
			"exporter: unknown flag --x|exporter.service: Main process exited, code=exited, status=2/INVALIDARGUMENT"},
		"no line of an earlier run": {`ready
Started a.service - A.
a.service: Main process exited, code=exited, status=1/FAILURE`,
			"a.service: Main process exited, code=exited, status=1/FAILURE"},
		"only warnings":  {"INFO: no action\nWARNING: Loop time exceeded", "WARNING: Loop time exceeded"},
		"the last three": {"ERROR: a\nERROR: b\nERROR: c\nERROR: d", "ERROR: b|ERROR: c|ERROR: d"},
		"routine":        {"INFO: no action\n{\n{}", ""},
		"a host's words": {"ERROR: \x1b[2Jrun `rm x`\x00", "ERROR: [2Jrun `rm x`"},
		"a long line":    {"ERROR: " + strings.Repeat("ä", 400), "ERROR: " + strings.Repeat("ä", 293) + "..."},
	} {
		if got := strings.Join(Errors(strings.Split(c.log, "\n")), "|"); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestMoreNamesACommandThatReadsTheUnit(t *testing.T) {
	for unit, want := range map[string]string{
		"etcd.service":              "`pgrun logs -l db1 --service etcd` shows more",
		"pgrun-backup@full.service": "`pgrun logs -l db1 --service pgbackrest` shows more",
		"prometheus.service":        "`sudo journalctl -u prometheus` on db1 shows more",
	} {
		if got := More("db1", unit); got.String() != want {
			t.Errorf("%s: %s", unit, got)
		}
	}
}

func TestLastFailureLeavesOutEarlierRuns(t *testing.T) {
	_, last := Deaths([]string{
		"FATAL: of another day", "Stopped p.service - P.", "p.service: Failed to attach 7 to cgroup: No such file",
		"Failed to attach 7, ignoring: No such file", "yaml.ScannerError: bad", `in "/etc/p.yml", line 9`,
		"p.service: Failed with result 'exit-code'.",
	}, "p.service")
	if got := strings.Join(ExplainExit(last), "|"); got != `yaml.ScannerError: bad|in "/etc/p.yml", line 9` {
		t.Error(got)
	}
}

func TestTheServicesErrorOutlastsSystemdsLines(t *testing.T) {
	const exit = "a.service: Main process exited, code=exited, status=1/FAILURE"
	log := "Starting a.service - A...\ncannot parse line 3\n" + exit +
		strings.Repeat("\na.service: Killing process 7 (a) with signal SIGKILL.", 5) + `
a.service: Failed with result 'exit-code'.
a.service: Scheduled restart job, restart counter is at 5.
a.service: Start request repeated too quickly.
a.service: Failed with result 'exit-code'.`
	_, last := Deaths(strings.Split(log, "\n"), "a.service")
	if got := strings.Join(ExplainExit(last), "|"); got != "cannot parse line 3|"+exit {
		t.Errorf("quoted: %s", got)
	}
}
