package pgcodes

import (
	"os"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
)

func TestEveryClassIsListed(t *testing.T) {
	text, err := os.ReadFile("testdata/errcodes.txt")
	if err != nil {
		t.Fatal(err)
	}
	_, list, _ := strings.Cut(string(text), "\n")
	states := strings.Fields(list)
	for _, state := range states {
		if _, isListed := LookupClass(state[:2]); !isListed {
			t.Errorf("the table lacks the class of %s", state)
		}
	}
	if v, isListed := LookupClass("U0"); isListed || v.IsFault() || len(states) < 250 {
		t.Errorf("an application's class has %+v; %d codes were read", v, len(states))
	}
}

func TestLookupError(t *testing.T) {
	type message = hostlog.Message
	for want, messages := range map[fault.Code][]message{
		"": {
			{State: "23505"}, {State: "42601"}, {State: "40001"}, {State: "40P01"}, {State: "57014"}, {State: "55P03"},
			{State: "54001"}, {State: "U0001"}, {State: "3D000"}, {State: "42501", Text: "permission denied for table t"},
			{State: "57P03", Severity: "FATAL", Activity: "startup"}, {State: "57014", Process: "autovacuum worker"},
			{State: "XX001", Context: "PL/pgSQL function f() line 1 at RAISE\nSQL statement"},
			{State: "XX001", Context: "PL/pgSQL-Funktion f() Zeile 1 bei RAISE"},
			{State: "XX001", Context: "remote SQL command: SELECT"}, {State: "58P01", Process: "walsender"},
			{State: "08P01", Severity: "LOG", Text: "could not accept SSL connection: EOF detected"},
			{State: "XX001", Severity: "WARNING", Text: "page verification failed, calculated checksum 1 but expected 2"},
		},
		fault.DataCorrupted: {
			{State: "XX001", Context: "SQL statement \"TABLE t\"\nPL/pgSQL function f() line 1 at RAISE"},
			{State: "XX002", Process: "autovacuum worker"}, {State: "XX000", Text: "missing chunk number 0 for toast"},
			{State: "58P01", Text: "konnte Datei »base/5/16384« nicht öffnen"},
			{State: "58P01", Detail: `Could not open file "pg_xact/0A01": No such file or directory.`},
		},
		fault.SessionErrors: {
			{State: "2200H"}, {State: "58030"}, {State: "54000"}, {State: "XX000"}, {State: "26000"},
			{State: "58P01", Text: `could not open file "/srv/base/1/2.csv"`},
			{State: "42501", Text: `could not open file "base/5/1259": Permission denied`},
			{State: "55000", Hint: "set REPLICA IDENTITY using ALTER TABLE"},
		},
		fault.LoginsRefused: {
			{State: "28000"}, {State: "28P01"}, {State: "53300"}, {State: "3D000", Severity: "FATAL"},
			{State: "55000", Severity: "FATAL", Activity: "startup"}, {State: "42501", Severity: "FATAL"},
			{State: "08P01", Severity: "LOG", Text: "could not accept SSL connection: tlsv1 alert unknown ca"},
		},
		fault.InsufficientResources: {
			{State: "53100"}, {State: "53400"}, {Text: "out of shared memory"},
			{Severity: "LOG", Process: "postmaster", Text: "could not fork new process for connection"},
		},
		fault.ReadOnlySessions: {{State: "25006"}},
		fault.BackgroundErrors: {{State: "23505", Process: "logical replication apply worker"}},
	} {
		for _, m := range messages {
			if m.Severity == "" {
				m.Severity = "ERROR"
			}
			m.State = InferState(m)
			if got := LookupError(m, true).Fault; got != want {
				t.Errorf("%+v: %q, want %q", m, got, want)
			}
		}
	}
	for state, want := range map[string]fault.Code{"25006": "", "40001": fault.RecoveryConflicts} {
		if got := LookupError(message{Severity: "ERROR", State: state}, false).Fault; got != want {
			t.Errorf("%s on a replica: %q, want %q", state, got, want)
		}
	}
}

func TestLookupRefusal(t *testing.T) {
	for reason, want := range map[string]fault.Code{
		"client_idle_timeout": "", "bad packet header: '47'": "", "TLS handshake error: unexpected eof": "",
		"SASL authentication failed": fault.LoginsRefused, "unsupported startup parameter: x": fault.LoginsRefused,
		"TLS handshake error: certificate expired": fault.LoginsRefused,
		"client_login_timeout (server down)":       fault.PoolerErrors, "a reason of a later version": fault.PoolerErrors,
	} {
		if got := LookupRefusal(reason).Fault; got != want {
			t.Errorf("%s: %q, want %q", reason, got, want)
		}
	}
}
