package patroni_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// Patroni's own settings need no PostgreSQL restart, so the server is not queried about them: psql would turn the
// missing list into null.
func TestPatronisOwnSettingsNeedNoQuery(t *testing.T) {
	m, c := newMachine(t, "db1"), threeMembers(nil)
	apply(t, c, "db1", m, false)
	asked := 0
	m.Answer(func(c modules.Command) (string, error) {
		if strings.Contains(string(c.Stdin), `\set names`) {
			asked++
			return "", fake.Exit(3, "ERROR:  cannot extract elements from a scalar")
		}
		return m.psql(c)
	}, "/usr/lib/postgresql/17/bin/psql")
	text := apply(t, threeMembers(map[string]string{"patroni": "ttl: 40"}), "db1", m, false)
	if !strings.Contains(text, "changed: cluster-wide settings (differ: ttl)") {
		t.Errorf("the settings were not sent:\n%s", text)
	}
	if asked != 0 {
		t.Errorf("the server was asked %d times which settings need a restart", asked)
	}
}

// Patroni skips a setting that the server does not recognize, with only a log message.
func TestUnknownSettingsAreRefused(t *testing.T) {
	m, c := newMachine(t, "db1"), threeMembers(nil)
	apply(t, c, "db1", m, false)
	asked := ""
	m.Answer(func(c modules.Command) (string, error) {
		if script := string(c.Stdin); strings.Contains(script, "lower(name)") {
			asked = script
			return `["vacuum_defer_cleanup_age"]`, nil
		}
		return m.psql(c)
	}, "/usr/lib/postgresql/17/bin/psql")
	m.ClearLog()
	c = threeMembers(map[string]string{"postgres": "parameters: {Vacuum_defer_cleanup_age: 100, TimeZone: UTC, " +
		"pgaudit.log: ddl, jit: null}"})
	_, err := c.Apply(t, "db1", "patroni", m, false)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "vacuum_defer_cleanup_age") || strings.Contains(m.Log(), "PATCH") {
		t.Errorf("not refused before it was sent: %v", err)
	}
	if !strings.Contains(asked, `["timezone","vacuum_defer_cleanup_age"]`) {
		t.Errorf("asked about others than the section's:\n%s", asked)
	}
}

// An unreachable member may not know yet that it needs a restart. The run waits for one HA loop, and for another when
// the member responds again.
func TestPropagationWaitsForUnreachableMembers(t *testing.T) {
	for _, back := range []time.Duration{0, 20 * time.Second} {
		synctest.Test(t, func(t *testing.T) { unreachableMembers(t, back) })
	}
}

func unreachableMembers(t *testing.T, back time.Duration) {
	m := newMachine(t, "db1")
	slow := func(connections string) roletest.Cluster {
		return threeMembers(map[string]string{
			"patroni": "loop_wait: 30\nttl: 120\nsynchronous_mode: \"off\"", "postgres": "parameters: {max_connections: " + connections + "}"})
	}
	apply(t, slow("200"), "db1", m, false)
	m.Answer(func(c modules.Command) (string, error) {
		if strings.Contains(string(c.Stdin), "'postmaster'") {
			return `["max_connections"]`, nil
		}
		return m.psql(c)
	}, "/usr/lib/postgresql/17/bin/psql")
	began := time.Now()
	m.Handle("GET", "http://10.0.0.13:8008/patroni", func(modules.Request) (*modules.Response, error) {
		if back > 0 && time.Since(began) > back {
			return &modules.Response{Status: 200, Body: []byte(`{"state":"running","role":"replica"}`)}, nil
		}
		return nil, errors.New("connection refused")
	})
	steps, err := slow("250").Apply(t, "db1", "patroni", m, false)
	if err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	warned := strings.Contains(strings.Join(steps.Warnings(), "\n"),
		"REST API of db3 does not respond, so pgrun cannot tell whether that member needs a restart for max_connections")
	if took := time.Since(began); took < back+30*time.Second || warned != (back == 0) {
		t.Errorf("back after %s: waited %s, warned %t: %q", back, took, warned, steps.Warnings())
	}
}

// A new REST API password takes effect in the HA loop after Patroni's reload.
func TestANewRestPasswordIsWaitedFor(t *testing.T) {
	m, c := newMachine(t, "db1"), threeMembers(nil)
	apply(t, c, "db1", m, false)
	refusals := 2
	m.Handle("PATCH", "http://10.0.0.11:8008/config", func(modules.Request) (*modules.Response, error) {
		if refusals--; refusals >= 0 {
			return &modules.Response{Status: 401}, nil
		}
		return &modules.Response{Status: 200, Body: []byte("{}")}, nil
	})
	if text := apply(t, threeMembers(map[string]string{"patroni": "ttl: 40"}), "db1", m, false); refusals != -1 {
		t.Errorf("%d refusals are left:\n%s", refusals, text)
	}
}
