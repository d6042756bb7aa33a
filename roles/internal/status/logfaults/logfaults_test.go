package logfaults

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

const (
	app      = `"user":"app","dbname":"shop","pid":7,"remote_host":"10.0.0.9",`
	readOnly = app + `"error_severity":"ERROR","state_code":"25006","message":"cannot execute INSERT"`
	password = app + `"error_severity":"FATAL","state_code":"28P01","message":"password authentication failed"`
	sequence = app + `"error_severity":"ERROR","state_code":"2200H","message":"nextval","statement":"INSERT secret"`
	damaged  = app + `"error_severity":"ERROR","state_code":"XX001","message":"invalid page of relation base/5/9"`
	unique   = app + `"error_severity":"ERROR","state_code":"23505","message":"duplicate key"`

	postmaster = `"pid":1,"backend_type":"postmaster","error_severity":"LOG","message":`
	killed     = postmaster + `"Serverprozess (PID 7) wurde von Signal 9 beendet: Killed"`
	aborted    = postmaster + `"server process (PID 7) was terminated by signal 6: Aborted"`
	panicked   = app + `"error_severity":"PANIC","state_code":"53100","message":"could not write"`
)

// repeat returns a line for every step-th second, from one age to another.
func repeat(fields string, from, to, step int) (log string) {
	for age := from; age >= to; age -= step {
		at := time.Now().UTC().Add(-time.Duration(age) * time.Second)
		log += fmt.Sprintf(`{"timestamp":"%s",%s}`+"\n", at.Format("2006-01-02 15:04:05.000 MST"), fields)
	}
	return log
}

func once(fields string, age int) string { return repeat(fields, age, age, 1) }

func newServer(log string) (*fake.Host, *runner.Observer) {
	h := fake.New()
	h.Put("/etc/patroni/config.yml", "postgresql: {data_dir: /data}")
	h.Put("/data/postgresql.conf", "log_destination = jsonlog")
	h.Put("/data/base/5/9", "page")
	h.Put("/proc/7/comm", "postgres")
	h.PutBack("/data/log/postgresql.json", log, time.Now())
	h.Say("", "journalctl")
	return h, &runner.Observer{View: &runner.View{Host: runner.Peer{Name: "db1"}}, Reader: h}
}

func nameFile(_ context.Context, database, file string) string {
	return map[string]string{"shop base/5/9": "table public.orders", "crm base/5/9": "index public.i"}[database+" "+file]
}

// check wants the code as the only finding, and the words in a finding or a note.
func check(t *testing.T, name string, r Report, code, words string) {
	t.Helper()
	var codes string
	text := fmt.Sprint(r.Notes)
	for _, f := range r.Findings {
		if codes, text = codes+string(f.Code), text+f.String(); f.Broken || f.Settles != 0 {
			t.Errorf("%s: %s would hold up a run", name, f.Code)
		}
	}
	if codes != code || !strings.Contains(text, words) || strings.Contains(text, "secret") {
		t.Errorf("%s: %q, %s; want %q, %s", name, codes, text, code, words)
	}
}

func TestServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		edit := func(fields, old, with string) string { return strings.Replace(fields, old, with, 1) }
		for name, c := range map[string]struct{ log, code, words string }{
			"the application's":     {repeat(unique, 99, 0, 1), "", "23505 (100)"},
			"a few wrong passwords": {strings.Repeat(repeat(password, 280, 0, 20), 2), "", "28P01 (30)"},
			"refused":               {repeat(password, 60, 5, 5), "logins-refused", `role "app" in database "shop"`},
			"no longer refused":     {repeat(password, 90, 25, 5), "", "had 14 errors in 65 s, the last 25 s ago"},
			"a reload":              {repeat(password, 60, 5, 5) + once(postmaster+`"SIGHUP empfangen"`, 1), "", "had 12"},
			"pgrun's own":           {repeat(edit(password, "app", "pgrun_probe"), 60, 0, 5), "", "[]"},
			"once a minute":         {repeat(sequence, 230, 50, 60), "session-errors", "ALTER SEQUENCE"},
			"a clock set back":      {repeat(sequence, -600, -700, 5), "", "[]"},
			"read-only":             {repeat(readOnly, 45, 40, 1), "read-only-sessions", "('{7}') AND backend_start"},
			"its session has ended": {repeat(edit(readOnly, ":7", ":8"), 6, 1, 1), "", "had 6 errors"},
			"before a promotion":    {repeat(readOnly, 30, 1, 1) + once(postmaster+`"Datenbanksystem ist bereit"`, 1), "", ""},
			"damage":                {once(damaged, 3000), "data-corrupted", "switchover.yml"},
			"which table":           {once(damaged, 1), "data-corrupted", "table public.orders is damaged"},
			"an index":              {once(edit(damaged, "shop", "crm"), 1), "data-corrupted", "then rebuild the index"},
			"old damage":            {once(damaged, 4000), "", "[]"},
			"a dropped table":       {once(edit(damaged, "5/9", "5/8"), 1), "", ""},
			"one crash":             {once(killed, 9), "", "crashed 9 s ago"},
			"crashes":               {repeat(killed, 57, 9, 12), "repeated-crashes", "5 times in 48 s, last 9 s ago, by SIG"},
			"past crashes":          {repeat(killed, 157, 109, 12), "", "crashed 5 times"},
			"forged crashes":        {repeat(edit(killed, "postmaster", "client backend"), 57, 9, 12), "", "[]"},
			"a disk that was full":  {repeat(panicked, 50, 10, 10) + repeat(aborted, 47, 7, 10), "", ""},
		} {
			_, o := newServer(c.log)
			check(t, name, ReadServer(t.Context(), o, true, nameFile), c.code, c.words)
		}
	})
}

func TestACountIsOfTheQuotedSQLSTATE(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const identity = app + `"error_severity":"ERROR","state_code":"55000","message":"no","hint":"REPLICA IDENTITY"`
		_, o := newServer(repeat(identity, 50, 10, 5) + repeat(sequence, 4, 0, 2))
		check(t, "statements", ReadServer(t.Context(), o, true, nameFile), "session-errors",
			"3 errors in 4 s, the last 1 s ago (2200H")
		_, o = newServer(repeat(strings.Replace(password, "28P01", "3D000", 1), 50, 20, 5) + repeat(password, 15, 5, 5))
		check(t, "logins", ReadServer(t.Context(), o, true, nameFile), "logins-refused",
			"3 of them with this SQLSTATE (28P01")
	})
}

func TestSessionsThatCannotStart(t *testing.T) {
	const login = app + `"ps":"authentication","error_severity":"FATAL",`
	for cure, fields := range map[string]string{
		"TasksMax":        postmaster + `"could not fork new process for connection: Resource temporarily unavailable"`,
		"restart patroni": login + `"state_code":"58P01","message":"konnte Segment »/PostgreSQL.7« nicht öffnen"`,
		"LimitNOFILE":     login + `"state_code":"53000","message":"could not open file: Too many open files in system"`,
		lessMemory:        login + `"state_code":"53200","message":"out of memory"`,
	} {
		synctest.Test(t, func(t *testing.T) {
			_, o := newServer(repeat(fields, 12, 8, 2) + repeat(strings.Replace(fields, "app", "pgbouncer", 1), 6, 2, 2))
			r := ReadServer(t.Context(), o, true, nameFile)
			check(t, cure, r, "insufficient-resources", "new connections fail: PostgreSQL on db1 logged 6 errors")
			check(t, cure, r, "insufficient-resources", cure)
		})
	}
}

func TestAnUnreadableLogIsUnknown(t *testing.T) {
	h, o := newServer(once(unique, 1))
	h.Fail(1, "Input/output error", "dd")
	check(t, "server", ReadServer(t.Context(), o, true, nameFile), "state-unknown", "Input/output error")
}

// The pieces of the log have none of the crashes, but Patroni's reconnections lead to them.
func TestCrashesInALargeLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log, journal string
		filler := app + `"error_severity":"LOG","message":"` + strings.Repeat("x", 1000) + `"`
		for _, age := range []int{50, 30, 10} {
			log += once(killed, age) + strings.Repeat(once(filler, age-5), 4500)
			journal += fmt.Sprintf("__CURSOR=%d\n__REALTIME_TIMESTAMP=%d000000\n_SYSTEMD_UNIT=patroni.service\n"+
				"MESSAGE=INFO: establishing a new patroni heartbeat connection to postgres\n\n", age, time.Now().Unix()-int64(age))
		}
		h, o := newServer(log)
		h.Say(journal, "journalctl")
		check(t, "server", ReadServer(t.Context(), o, true, nameFile), "repeated-crashes", "3 times")
	})
}

func TestPooler(t *testing.T) {
	const noServer = "server login has been failing, try again later (server_login_retry)"
	for _, c := range []struct {
		reason      string
		goesOn      bool
		code, words string
	}{
		{"SASL authentication failed", true, "logins-refused", `role "a@b" in database "shop" are refused: PgBouncer`},
		{"SASL authentication failed", false, "", "from [fd00::9]"},
		{noServer, true, "pooler-errors", "knows no fix"},
		{noServer, false, "", "had 31 errors"}, // a failover has just ended
		{"client_idle_timeout", true, "", "[]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			h, o := newServer("")
			end := time.Now().Add(-100 * time.Millisecond)
			h.Answer(func(modules.Command) (string, error) {
				var lines []string
				for at := end.Add(-30 * time.Second); !at.After(end) || c.goesOn && time.Since(at) > 0; at = at.Add(time.Second) {
					lines = append(lines, fmt.Sprintf("%d.900000 db1 pgbouncer[5]: C-0x1: shop/a@b@[fd00::9]:42 pooler error: %s\n",
						at.Unix(), c.reason))
				}
				slices.Reverse(lines)
				return strings.Join(lines, ""), nil
			}, "journalctl")
			check(t, c.reason, ReadPooler(t.Context(), o, []string{"pgbouncer"}, runner.Writes, nil), c.code, c.words)
		})
	}
}

func TestTheAttemptWithoutTLSIsNotQuoted(t *testing.T) {
	var lines []string
	for second := 20; second > 10; second-- {
		for _, reason := range []string{"no authentication method is found", "SASL authentication failed"} {
			lines = append(lines, fmt.Sprintf("%d.000000 lb1 pgbouncer[5]: C-0x1: a/a@10.0.0.9:42 pooler error: %s",
				second, reason))
		}
	}
	if list := listRefusals(lines, nil); len(list) != 1 || list[0].last.Text != "SASL authentication failed" {
		t.Errorf("%+v", list)
	}
}

func TestClientsOfABarredDatabaseAreANote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		denied := strings.Replace(password, "28P01", "42501", 1)
		for _, c := range []struct{ fields, barred, code, words string }{
			{denied, "shop", "", "blocks connections"}, {readOnly, "shop", "", "blocks connections"},
			{denied, "crm", "logins-refused", "42501"}, {password, "shop", "logins-refused", "28P01"},
		} {
			_, o := newServer(repeat(c.fields, 60, 5, 5))
			r := ReadServer(t.Context(), o, true, nameFile)
			r.ExcuseBarred([]string{c.barred})
			check(t, c.fields, r, c.code, c.words)
		}
	})
}

func TestErrorsAreFoundAmongManyOtherLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		for age := 20; age >= 0; age-- {
			filler := once(`"error_severity":"LOG","message":"`+strings.Repeat("x", 1000)+`"`, age)
			log.WriteString(strings.Repeat(filler, 1500) + once(password, age))
		}
		_, o := newServer(log.String())
		check(t, "a busy log", ReadServer(t.Context(), o, true, nameFile), "logins-refused", "at least")
	})
}
