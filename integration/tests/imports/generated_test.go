//go:build integration

package imports

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// samplesPerImport share one database.
const samplesPerImport = 40

// TestImportGenerated writes to generated schemas during an import and a rollback, from PostgreSQL 17 and 15 in turn.
// Each schema is refused by name in the rehearsal, or ends with equal dumps. PGRUN_SEEDS=FIRST-LAST chooses others.
func TestImportGenerated(t *testing.T) {
	t.Parallel()
	from, to, _ := strings.Cut(cmp.Or(os.Getenv("PGRUN_SEEDS"), "0-79"), "-")
	first, err := strconv.ParseUint(from, 10, 64)
	harness.Must(t, err)
	last, err := strconv.ParseUint(to, 10, 64)
	harness.Must(t, err)
	m := startPlainMigration(t, "import-generated")
	var steps []step
	for ; first <= last; first += samplesPerImport {
		g := &generated{migration: m, major: []string{"17", "15"}[first/samplesPerImport%2]}
		for seed := first; seed <= min(last, first+samplesPerImport-1); seed++ {
			g.samples = append(g.samples, generateSample(seed))
		}
		steps = append(steps, step{fmt.Sprint(first, "-from-", g.major), g.importAndRollBack})
	}
	runSteps(t, steps...)
}

// generated is an import of some samples.
type generated struct {
	migration
	major   string
	samples []*sample
	// accepted has a pattern for each view whose rows may differ.
	accepted []string
}

const asApplication = "\\set ON_ERROR_STOP off\nSET ROLE app;\n"

func (g *generated) importAndRollBack(t *testing.T) {
	g.run(t, "import-undo.yml", consent, "-e", "ignore=rows").Want(t, 0) // of a lab that is resumed
	g.startPlainSource(t, g.major)
	script := generatorPrelude + asApplication
	for _, s := range g.samples {
		script += strings.Join(s.statements, "")
	}
	g.source.run(t, script)
	g.dropRefused(t)

	copying := harness.Start(t.Context(), t, g.args("import.yml", g.from(), keyless, consent)...)
	for range 4 {
		g.source.run(t, g.write(2)+"SELECT pg_sleep(4)")
	}
	copying.Wait(t).Want(t, 0)
	g.source.run(t, g.write(8))
	g.handOver(t, "import-switchover.yml", g.source, g.leader(t))
	g.leader(t).run(t, g.write(10))
	g.handOver(t, "import-undo.yml", g.leader(t), g.source)
	g.source.wantAnswer(t, "SELECT count(*) FROM pg_trigger WHERE tgname ~ '^pgrun'", "0")
}

func (g *generated) write(count int) string {
	script := asApplication
	for _, s := range g.samples {
		script += s.write(count)
	}
	return script
}

var warnings = regexp.MustCompile(`(?ms)^WARNINGS$.*?^$|^ *warning:.*?$`)

// dropRefused rehearses until no sample is left that is refused.
func (g *generated) dropRefused(t *testing.T) {
	for all := len(g.samples); ; {
		r := g.run(t, "import.yml", g.from(), keyless, "-e", "rehearse=true")
		if r.Code == 0 {
			t.Logf("%d of %d samples have passed the rehearsal", len(g.samples), all)
			return
		}
		refusal, before := warnings.ReplaceAllString(r.Want(t, harness.ExitRefused).Stdout+r.Stderr, ""), len(g.samples)
		t.Log(refusal)
		g.samples = slices.DeleteFunc(g.samples, func(s *sample) bool {
			if !strings.Contains(refusal, s.name+".") {
				return false
			}
			if !s.mayBeRefused {
				t.Errorf("%s is refused without a reason:\n%s", s.name, strings.Join(s.statements, ""))
			}
			g.source.run(t, "DROP SCHEMA "+s.name+" CASCADE")
			return true
		})
		if len(g.samples) == before {
			t.Fatal("the refusal names no sample")
		}
	}
}

// selectUndumped shows what a dump does not: the order of columns, disabled foreign keys, and the rows of views.
const selectUndumped = `SELECT attrelid::regclass, string_agg(concat(attname, attislocal), ',' ORDER BY attnum)
FROM pg_attribute WHERE attnum > 0 AND NOT attisdropped AND attrelid::regclass::text ~ '^s\d+\.[^.]*$'
  AND attrelid IN (SELECT oid FROM pg_class WHERE relkind IN ('r', 'p')) GROUP BY 1;
SELECT tgrelid::regclass, tgfoid::regproc, count(*) FROM pg_trigger WHERE tgenabled = 'D' GROUP BY 1, 2;
SELECT format('SELECT %L, string_agg(v::text, $$ $$ ORDER BY v::text) FROM %1$s v', oid::regclass)
FROM pg_class WHERE relkind = 'm' AND relispopulated \gexec`

// ofReplication matches what the import changes until it ends.
const ofReplication = `REPLICA IDENTITY|^. cluster: |^. (postgres|template1): |^. app: CREATE DATABASE `

// withoutMaintain hides the privilege that an owner has from PostgreSQL 17 on.
var withoutMaintain = strings.NewReplacer("MAINTAIN,", "",
	"SELECT,INSERT,REFERENCES,DELETE,TRIGGER,TRUNCATE,UPDATE", "ALL")

// handOver accepts the views that a refresh changes, and compares all else.
func (g *generated) handOver(t *testing.T, playbook string, from, to server) {
	describe := func(s server) []string {
		lines := strings.Split(s.run(t, selectUndumped), "\n")
		for _, statement := range s.dump(t) {
			lines = append(lines, withoutMaintain.Replace(statement))
		}
		return lines
	}
	before := describe(from)
	r := g.run(t, playbook, consent)
	if r.Code == harness.ExitRefused {
		accept := findAccept(t, r.WantMentions(t, "a refresh gives"))
		for view := range strings.SplitSeq(strings.TrimPrefix(accept, "--extra-vars=accept="), ",") {
			g.accepted = append(g.accepted, `^. `+strings.TrimPrefix(view, "refresh:app:")+`\|`)
		}
		r = g.run(t, playbook, consent, accept)
	}
	t.Log(r.Want(t, 0).WantMentions(t, "with all rows").Stdout)
	wantEqual(t, before, describe(to), append(g.accepted, ofImport, ofBar, ofReplication, ofPgrun)...)
}
