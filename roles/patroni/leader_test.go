package patroni_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const ready = "/usr/lib/postgresql/17/bin/pg_isready"

// sslModes returns the sslmodes with which a member connects to its upstream server.
func sslModes(t *testing.T, m *machine) string {
	t.Helper()
	own, err := conf.Read(t.Context(), m)
	if err != nil {
		t.Fatal(err)
	}
	return own.PostgreSQL.Authentication["replication"].SSLMode + " " + own.PostgreSQL.Authentication["rewind"].SSLMode
}

// Members that run verify each other when all have certificates, not before.
func TestRunningMembersBeginToVerify(t *testing.T) {
	m := newMachine(t, "db1")
	apply(t, threeMembers(nil), "db1", m, false)
	c := threeMembers(map[string]string{"pki": pkiSection(t)})
	apply(t, c, "db1", m, false)
	if got := sslModes(t, m); got != " " {
		t.Fatalf("it verifies before the others have certificates: %q", got)
	}
	verify := func(check bool) *roletest.Steps {
		t.Helper()
		target, steps := c.Target(t, "db1", "patroni", m, check)
		if err := c.Action(t, "db1", "patroni", "verify").Do(t.Context(), target); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		return steps
	}
	m.Answer(func(command modules.Command) (string, error) {
		if strings.Contains(strings.Join(command.Argv, " "), "host=10.0.0.13 port=5432") {
			return "", &modules.ExitError{Argv: command.Argv, Code: 2}
		}
		return "", nil
	}, ready)
	if steps := verify(false); sslModes(t, m) != " " || !strings.Contains(strings.Join(steps.Warnings(), "\n"),
		"PostgreSQL of db3 does not present its certificate yet") {
		t.Errorf("db3 has no certificate, and the mode is %q\n%s\n%q", sslModes(t, m), steps, steps.Warnings())
	}
	m.Fail(1, "starting up", ready) // behind TLS
	if steps := verify(true); len(steps.Changed()) != 2 || sslModes(t, m) != " " {
		t.Errorf("the check foresees\n%s", steps)
	}
	for run, changes := range []int{2, 0} {
		if steps := verify(false); len(steps.Changed()) != changes || sslModes(t, m) != "verify-full verify-full" {
			t.Errorf("run %d: %q\n%s", run, sslModes(t, m), steps)
		}
	}
	m.Answer(func(modules.Command) (string, error) { return "", errors.New("asked again") }, ready)
	m.ClearLog()
	apply(t, c, "db1", m, false)
	verify(false)
	if got := loggedActions(m.Log()); len(got) > 0 {
		t.Errorf("the next run did %q", got)
	}
}

// A new member verifies from the beginning, unless somebody else made a certificate.
func TestNewMembersVerify(t *testing.T) {
	for own, want := range map[string]string{"": "verify-full verify-full", "parameters: {ssl: on, ssl_cert_file: /etc/own.crt}": " "} {
		m := newMachine(t, "db1")
		apply(t, threeMembers(map[string]string{"pki": pkiSection(t), "postgres": own}), "db1", m, false)
		if got := sslModes(t, m); got != want {
			t.Errorf("%s: %q, want %q", own, got, want)
		}
	}
}

// A replica that still verifies could not connect to a server whose certificate is gone.
func TestAllMembersLoseTheirCertificatesAtOnce(t *testing.T) {
	for _, c := range []struct {
		pki     bool
		leftOut []string
		refused bool
	}{{pki: true, leftOut: []string{"db3"}}, {leftOut: []string{"db3"}, refused: true}, {}} {
		m, with := newMachine(t, "db1"), threeMembers(map[string]string{"pki": pkiSection(t)})
		apply(t, with, "db1", m, false) // a new member verifies from the beginning
		if !c.pki {
			with = threeMembers(map[string]string{"postgres": "parameters: {ssl: off}"})
		}
		with.LeftOut = c.leftOut
		target, _ := with.Target(t, "db1", "patroni", m, false)
		err := with.Action(t, "db1", "patroni", "check").Do(t.Context(), target)
		const want = "this run does not reach db3, which would stop replicating"
		if runner.IsRefused(err) != c.refused || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// A member without a running server cannot present a new certificate, so rotate-ca.yml does not start.
func TestCARotationNeedsEveryMember(t *testing.T) {
	m, c := newMachine(t, "db1"), threeMembers(nil)
	apply(t, c, "db1", m, false)
	act := func() error {
		target, _ := c.Target(t, "db1", "patroni", m, false)
		return c.Action(t, "db1", "patroni", "healthy").Do(t.Context(), target)
	}
	if err := act(); err != nil {
		t.Error(err)
	}
	m.Serve("GET", "http://10.0.0.12:8008/patroni", 503, `{"state":"creating replica","role":"replica"}`)
	if err := act(); !runner.IsRefused(err) || !strings.Contains(err.Error(), "db2") {
		t.Error(err)
	}
}

// The old CA may be dropped after a reload, so the reload waits until the new certificates are in use.
func TestReloadWaitsForTheNewCA(t *testing.T) {
	m, c := newMachine(t, "db1"), threeMembers(map[string]string{"pki": pkiSection(t)})
	apply(t, c, "db1", m, false)
	// queries: until it presents the new certificate, plus one in the second run
	for next, want := range map[bool]int{false: 0, true: 3} {
		m.Put(pki.CertificatePath("postgres"), fmt.Sprint("new, and the next authority is there: ", next))
		if next {
			m.Put(pki.NextPath, "")
		}
		asked := 0
		m.Answer(func(command modules.Command) (string, error) {
			if asked++; asked > 1 && strings.Contains(command.Argv[2], "sslrootcert="+pki.NextPath) {
				return "", nil
			}
			return "", &modules.ExitError{Argv: command.Argv, Code: 2}
		}, ready)
		for run, changes := range []int{1, 0} {
			target, steps := c.Target(t, "db1", "patroni", m, false)
			if err := c.Action(t, "db1", "patroni", "reload").Do(t.Context(), target); err != nil || len(steps.Changed()) != changes {
				t.Errorf("next %t, run %d: %v\n%s", next, run, err, steps)
			}
		}
		if asked != want {
			t.Errorf("next %t: asked %d times, want %d", next, asked, want)
		}
		m.Delete(pki.NextPath)
	}
}
