package hostlog

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/pgrun/pgrun/modules"
)

const dataDir = "/var/lib/postgresql/17/main"

func (h *testHost) putLog(name, content string) {
	h.PutBack(postgresLogDir+"/"+name, content, noon.Add(time.Hour))
}

func (h *testHost) configure(settings ...string) {
	h.Put(patroniConfig, "postgresql:\n    data_dir: "+dataDir+"\n")
	h.Put(dataDir+"/postgresql.conf", strings.Join(settings, "\n"))
}

func withTime(e Entry) string { return e.Time.Format("15:04:05.000 ") + e.Text }

func jsonLine(second int, message string) string {
	return fmt.Sprintf(`{"timestamp":"%s","pid":7,"error_severity":"LOG","message":%q}`+"\n",
		noon.Add(time.Duration(second)*time.Second).Format("2006-01-02 15:04:05.000 MST"), message)
}

const (
	errorAsJSON = `{"timestamp":"2026-03-10 12:06:58.693 UTC","user":"app","dbname":"shop","pid":1464,` +
		`"remote_host":"[local]","session_id":"6b33a262.5b8","line_num":4,"ps":"SELECT","txid":0,` +
		`"error_severity":"ERROR","state_code":"55000","message":"recovery is in progress","hint":"Wait.",` +
		`"statement":"SELECT \"f\"(\n1)","backend_type":"client backend","query_id":4837686792727630107}` + "\n"
	errorAsCSV = `2026-03-10 12:06:58.693 UTC,"app","shop",1464,"[local]",6b33a262.5b8,4,"SELECT",` +
		`2026-03-10 12:06:58 UTC,9/2,0,ERROR,55000,"recovery is in progress",,"Wait.",,,,"SELECT ""f""(` + "\n" +
		`1)",,,"psql","client backend",,0` + "\n"
	errorAsText = "2026-03-10 12:06:58.693 UTC [1464] app@shop [local] ERROR:  recovery is in progress\n" +
		"2026-03-10 12:06:58.693 UTC [1464] app@shop [local] HINT:  Wait.\n" +
		"2026-03-10 12:06:58.693 UTC [1464] app@shop [local] STATEMENT:  SELECT \"f\"(\n\t1)\n"
	errorShown = "12:06:58.693 [1464] app@shop [local] ERROR: recovery is in progress\nHINT: Wait.\n" +
		"STATEMENT: SELECT \"f\"(\n1)"
)

func TestEachDestinationGivesTheSameEntryOnce(t *testing.T) {
	files := map[string][2]string{
		"jsonlog": {"postgresql-Tue.json", errorAsJSON}, "csvlog": {"postgresql-Tue.csv", errorAsCSV},
		"stderr": {"postgresql-Tue.log", errorAsText},
	}
	for _, destination := range []string{"jsonlog", "csvlog", "stderr", "stderr,csvlog", "stderr,csvlog,jsonlog"} {
		h := newHost()
		h.configure("log_destination = '" + destination + "'")
		for name := range strings.SplitSeq(destination, ",") {
			h.putLog(files[name][0], files[name][1])
		}
		expect(t, describe(Read(t.Context(), h, Query{}), withTime), errorShown)
	}
}

func TestPrefixesAndZones(t *testing.T) {
	for _, c := range []struct{ zone, line, want string }{
		{"UTC", "2026-03-10 12:00:01 UTC [7]: [3-1] user=a,db=b LOG:  x", "12:00:01.000 [7]: [3-1] user=a,db=b LOG: x"},
		{"UTC", "2026-03-10 12:00:01 UTC:a@b:[7]:ERROR:  x:  y", "12:00:01.000 :a@b:[7]: ERROR: x:  y"},
		{"UTC", "[7] 1773144001.250 LOG:  x", "12:00:01.250 [7] LOG: x"},
		{"UTC", "2026-03-10 12:00:01.000 UTC [7] FEHLER:  x", "12:00:01.000 [7] FEHLER: x"},
		{"UTC", "[7] LOG:  no time", "13:00:00.000 [7] LOG: no time"},
		{"Europe/Berlin", "2026-03-10 13:00:01.000 CET LOG:  x", "12:00:01.000 LOG: x"},
		{"Europe/Berlin", "2025-10-26 02:30:00.000 CEST LOG:  x", "00:30:00.000 LOG: x"},
		{"Europe/Berlin", "2025-10-26 02:30:00.000 CET LOG:  x", "01:30:00.000 LOG: x"},
		{"Europe/Berlin", "2026-03-10 12:00:01.000 UTC LOG:  before a change", "12:00:01.000 LOG: before a change"},
		{"Asia/Kolkata", "2026-03-10 17:30:01.000 IST LOG:  x", "12:00:01.000 LOG: x"},
		{"Asia/Kathmandu", "2026-03-10 17:45:01.000 +0545 LOG:  x", "12:00:01.000 LOG: x"},
		{"America/Sao_Paulo", "2026-03-10 09:00:01.000 -03 LOG:  x", "12:00:01.000 LOG: x"},
	} {
		h := newHost()
		h.configure("#log_timezone = 'GMT'", "log_timezone = '"+c.zone+"'  # ours", "log_filename = 'pg-%d'")
		h.PutBack(dataDir+"/log/pg-10", c.line+"\r\n", noon.Add(time.Hour))
		h.PutBack(dataDir+"/log/notes", "not a log\n", noon.Add(time.Hour))
		expect(t, describe(Read(t.Context(), h, Query{}), withTime), c.want)
	}
}

func TestRotatedFilesAreMerged(t *testing.T) {
	var zipped bytes.Buffer
	zipper := gzip.NewWriter(&zipped)
	zipper.Write([]byte(jsonLine(1, "a") + jsonLine(5, "e")))
	zipper.Close()
	packer, _ := zstd.NewWriter(nil)
	h := newHost()
	h.putLog("postgresql-Mon.json.2.gz", zipped.String())
	h.putLog("postgresql-Mon.json-20260310.zst", string(packer.EncodeAll([]byte(jsonLine(2, "b")), nil)))
	h.putLog("postgresql-Mon.json.1", jsonLine(3, "c")+jsonLine(4, "checkpoint starting: time"))
	h.putLog("postgresql-Tue.json", jsonLine(4, "d")+"\x00\x00\x00"+jsonLine(6, "f"))
	h.putLog("postgresql-Sun.json.3.gz", "damaged beyond repair")
	h.putLog("pgbouncer.log", "not PostgreSQL's\n")
	h.PutLink(postgresLogDir+"/postgresql-link.log", patroniConfig)
	expect(t, describe(Read(t.Context(), h, Query{}), onlyText),
		"problem: cannot decompress /var/log/postgresql/postgresql-Sun.json.3.gz: gzip: invalid header",
		"[7] LOG: a", "[7] LOG: b", "[7] LOG: c", "[7] LOG: d", "[7] LOG: e", "[7] LOG: f")
}

func TestOutputOfTheArchiveCommand(t *testing.T) {
	local := noon.Add(2 * time.Second).Local().Format("2006-01-02 15:04:05.000")
	h := newHost()
	h.putLog("postgresql-Tue.log", "2026-03-10 12:00:01.000 UTC [588] LOG:  ending log output to stderr\n"+
		"sh: 1: nope: not found\n"+local+" P00  ERROR: [103]: unable to find a valid repository:\n"+
		"                                    HINT: has a stanza-create been performed?\nKilled\n")
	h.PutBack(pgBackRestLogDir+"/main-backup.log", "-------------------PROCESS START-------------------\n"+
		local+" P00   INFO: backup command begin 2.55.1: --stanza=main\n\n", noon.Add(time.Hour))
	const failure = "12:00:02.000 ERROR: [103]: unable to find a valid repository:\n" +
		"HINT: has a stanza-create been performed?"
	expect(t, describe(Read(t.Context(), h, Query{}), withTime),
		"12:00:01.000 sh: 1: nope: not found", failure, "13:00:00.000 Killed")
	expect(t, describe(Read(t.Context(), h, Query{Services: []Service{PgBackRest}, Routine: true}), withTime),
		"12:00:02.000 INFO: backup command begin 2.55.1: --stanza=main", failure)
}

func TestLongMessagesAreCappedAndKeepTheirTime(t *testing.T) {
	long := strings.Repeat("ä\"", 200_000)
	h := newHost()
	h.putLog("postgresql-a.json", jsonLine(1, long)+jsonLine(4, "next"))
	h.putLog("postgresql-b.csv", `2026-03-10 12:00:02.000 UTC,,,7,,s,1,,,,0,LOG,0,"`+
		strings.ReplaceAll(long, `"`, `""`)+"\",,\n")
	h.putLog("postgresql-c.log", "2026-03-10 12:00:03.000 UTC [7] LOG:  "+long+"\n")
	capped := Truncate("[7] LOG: " + long)
	expect(t, describe(Read(t.Context(), h, Query{}), withTime),
		"12:00:01.000 "+capped, "12:00:02.000 "+capped, "12:00:03.000 "+capped, "12:00:04.000 [7] LOG: next")
}

type countingReader struct {
	modules.Reader
	bytes int
}

func (r *countingReader) Query(ctx context.Context, c modules.Command) (*modules.Result, error) {
	result, err := r.Reader.Query(ctx, c)
	r.bytes += len(result.Stdout)
	return result, err
}

func TestAWindowOfALargeFileIsFoundByBisection(t *testing.T) {
	var text strings.Builder
	for second := range 3000 {
		text.WriteString(jsonLine(second, fmt.Sprint(second, strings.Repeat(" ", 5000))))
	}
	h := newHost()
	h.putLog("postgresql-Tue.json", text.String())
	r := &countingReader{Reader: h}
	q := Query{Since: noon.Add(2000 * time.Second), Until: noon.Add(2001 * time.Second)}
	expect(t, describe(Read(t.Context(), r, q), func(e Entry) string { return strings.TrimSpace(e.Text) }),
		"[7] LOG: 2000", "[7] LOG: 2001")
	if r.bytes > text.Len()/5 {
		t.Errorf("read %d of %d bytes", r.bytes, text.Len())
	}
}

func TestTailSurvivesEachKindOfRotation(t *testing.T) {
	h := newHost()
	tail := NewTail(h, Query{})
	step := func(files map[string]string, want ...string) {
		t.Helper()
		for name, content := range files {
			h.PutBack(postgresLogDir+"/"+name, content, time.Now())
		}
		expect(t, describe(tail.Read(t.Context()), func(e Entry) string { return e.Text[len("[7] LOG: "):] }), want...)
	}
	a, b, c, d := jsonLine(1, "a"), jsonLine(2, "b"), jsonLine(3, "c"), jsonLine(4, "d")
	step(nil)
	step(map[string]string{"postgresql.json": a + b[:20]}, "a")
	step(nil)
	step(map[string]string{"postgresql.json": a + b}, "b")
	step(map[string]string{"postgresql.json.1": a + b + c, "postgresql.json": d}, "c", "d")
	step(map[string]string{"postgresql.json.2.gz": "was read before"})
	step(map[string]string{"postgresql.json": jsonLine(5, "truncated, and longer")}, "truncated, and longer")
	step(map[string]string{"postgresql.json": "", "postgresql-Wed.json": jsonLine(6, "f")}, "f")
	step(nil)
}
