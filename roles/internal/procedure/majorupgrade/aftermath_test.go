package majorupgrade_test

import (
	"strings"
	"testing"
)

const allRoles = `[{"what": "the setting old for all roles", "statement": "ALTER ROLE ALL SET old TO 1",
  "removal": "ALTER ROLE ALL RESET old"}]`

func TestSettingsForAllRolesAreRestoredBeforeClientsConnect(t *testing.T) {
	w := newWorld(t, 2)
	w.answers = map[string]string{"WITH everyone": allRoles}
	var restored []string
	w.intercept = func(m *machine, line string) error {
		for _, data := range []string{newData + ".upgrade/scratch", newData} {
			if strings.Contains(line, "'ALTER ROLE ALL SET old TO 1'") && m.listenPort(data) == "50432" {
				restored = append(restored, strings.TrimPrefix(data, newData))
			}
		}
		return nil
	}
	w.runUpgrade().expectSuccess()
	if len(restored) != 2 || restored[1] != "" {
		t.Errorf("restored in %q, want the scratch copy and then the new data", restored)
	}
}

func TestTheRehearsalFindsARejectedSettingBesideOtherProblems(t *testing.T) {
	for _, source := range []string{"", `, "transaction": 90`} {
		w := newWorld(t, 2)
		w.source = source
		w.answers = map[string]string{
			"WITH everyone": allRoles, `\set statement0`: `{"step": 0, "state": "42704", "message": "unrecognized"}`,
		}
		r := w.runUpgrade().expectOutput("db1 fails at major-rehearse")
		const want = "17 rejects the setting old for all roles (unrecognized): run `ALTER ROLE ALL RESET old`"
		if n := strings.Count(r.output.String(), want); n != 1 {
			t.Errorf("reported %d times:\n%s", n, &r.output)
		}
		w.expectRolledBack()
	}
}

const indexOnFunction = `[{"label": "the index public.names", "relation": 16401, "table": 16400, "path": ["public"],
  "functions": [7]}]`

const normFunction = `[{"oid": 7, "kind": "function", "name": "norm", "signature": "public.norm(text)",
  "body": "BEGIN RETURN unaccent($1); END"}, {"oid": 8, "kind": "function", "name": "unaccent", "quoted": "public"}]`

const normCure = "`ALTER FUNCTION public.norm(text) SET search_path TO public, pg_temp`"

func TestTheRehearsalWarnsOfAFunctionThatNeedsASearchPath(t *testing.T) {
	w := newWorld(t, 1)
	w.answers = map[string]string{"WITH RECURSIVE object": indexOnFunction, "WITH wanted": normFunction}
	w.intercept = func(m *machine, line string) error {
		if strings.Contains(line, "UPDATE pg_catalog.pg_proc") && !strings.Contains(line, "-p 50432") {
			t.Errorf("the catalogs of the real server are damaged by %s", line)
		}
		return nil
	}
	w.runUpgrade("rehearse").expectSuccess().expectOutput("breaks the index public.names in app", normCure)
	w.expectRolledBack()
}

func TestOneErrorDoesNotEndTheStatistics(t *testing.T) {
	w := newWorld(t, 1)
	w.answers = map[string]string{
		"json_agg(datname":      `["app", "gone", "last"]`,
		"SET lock_timeout = 0":  `{"step": 0, "state": "42883", "message": "function unaccent(text) does not exist"}`,
		"'root', coalesce":      `[{"oid": 16400, "root": 16400, "name": "public.people"}]`,
		"WITH RECURSIVE object": indexOnFunction, "WITH wanted": normFunction,
	}
	for range 2 {
		w.failOnce("db1", "dbname='gone'", "SET lock_timeout = 0")
	}
	w.runUpgrade().expectSuccess().expectOutput("(public.people: function unaccent(text) does not exist)",
		"run "+normCure+" in the database app; then run `ANALYZE public.people` in the database app",
		"run `ANALYZE` in the database gone", "`ANALYZE public.people` in the database last")
}

func TestRejectedIndexesAreNamedAfterTheOutage(t *testing.T) {
	w := newWorld(t, 1)
	w.answers = map[string]string{
		"AND indisvalid": "[1, 2, 3]",
		"bt_index_check": `{"step": 0, "state": "57014"}
{"step": 1, "state": "XX002", "message": "metapage"}
{"step": 2, "state": "55P03", "message": "lock timeout"}`,
		`\set oids '{2}'`: `[{"database": "app", "command": "REINDEX INDEX CONCURRENTLY public.codes"}]`,
	}
	w.beforeProgram("db1", func(m *machine) error {
		if m.listenPort(newData) != "5432" {
			t.Error("clients wait for the check")
		}
		return nil
	}, "bt_index_check")
	w.runUpgrade().expectSuccess().expectOutput("run `REINDEX INDEX CONCURRENTLY public.codes` in the database app",
		"not all indexes of the database app were checked", "OID 3: lock timeout")
}

func TestAdviceSurvivesAKilledRun(t *testing.T) {
	const reindex = "REINDEX INDEX CONCURRENTLY public.codes"
	for stopAt, isKilled := 1, true; isKilled; stopAt++ {
		w := newWorld(t, 1)
		w.answers = map[string]string{
			"WITH RECURSIVE object": indexOnFunction, "WITH wanted": normFunction,
			"AND indisvalid": "[1]", "bt_index_check": `{"step": 0, "state": "XX002"}`,
			`\set oids '{1}'`: `[{"database": "app", "command": "` + reindex + `"}]`,
		}
		r := w.runPlaybook("major-upgrade.yml", &run{stopAt: stopAt, given: map[string]string{"consent": "orders"}})
		if isKilled = r.actions == stopAt; isKilled {
			r = w.runUpgrade()
		}
		for _, advice := range []string{normCure, reindex} {
			if n := strings.Count(r.expectSuccess().output.String(), advice); n != 1 {
				t.Errorf("killed before action %d: %s is advised %d times:\n%s", stopAt, advice, n, &r.output)
			}
		}
		w.expectFinished()
	}
}
