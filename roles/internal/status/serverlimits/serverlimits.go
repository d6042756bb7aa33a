// Package serverlimits reports what keeps clients out of a running server, or will stop it soon: wraparound, passwords,
// limits and sequences. It reads the catalog and the statistics, so it needs neither a login nor a monitor host.
package serverlimits

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/patroni/watchdog"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// queryTimeout also covers the login, which waits if a catalog of the database is locked.
const queryTimeout = 10 * time.Second

// report collects the findings and notes of one server.
type report struct {
	*runner.Observer
	section  *postgres.Role
	node     rest.Node
	state    state
	findings []runner.Finding
	notes    []runner.Note
}

// Report returns the faults and notes of this host's server. Its first query can share the psql session of those before
// it; later ones may connect to other databases.
func Report(ctx context.Context, o *runner.Observer, node rest.Node, device watchdog.Asked,
) ([]runner.Finding, []runner.Note) {
	r := &report{Observer: o, node: node, section: runner.Section[*postgres.Role](o.View)}
	var err error
	if r.state, err = query[state](ctx, o, "postgres", readState, r.bindValues()); err != nil {
		f := runner.Finding{Code: fault.StateUnknown, Object: "catalog", Kind: runner.FaultUnknown}
		f = f.With("cannot read the roles and databases on " + o.Host.Name)
		return []runner.Finding{f.Explain("The query failed: %s", journald.Clean(err.Error()))}, nil
	}
	if node.TakesWrites() { // a replica has the same catalog, perhaps an older one, and cannot change it
		r.checkWraparound(ctx)
		r.checkLogins()
		r.checkDatabases()
		r.checkSequences(ctx)
		r.checkCollations(ctx)
		r.noteSlots()
		r.noteWatchdog(ctx, device)
	}
	r.checkLimits()
	r.checkTransactions()
	r.checkChecksums()
	r.checkCertificate(ctx)
	r.noteServer()
	return r.findings, r.notes
}

func (r *report) bindValues() map[string]string {
	roles := r.listServiceRoles()
	for _, role := range r.section.Roles {
		roles = append(roles, role.Name)
	}
	names, _ := json.Marshal(roles) // strings always have an encoding
	pairs, _ := json.Marshal(r.listAccesses())
	return map[string]string{"roles": string(names), "accesses": string(pairs), "old": strconv.Itoa(minHolderAge)}
}

type queryResult interface {
	state | oldTables | sequence | login | unidentifiedTable | []ReadOnlyScope
}

func query[T queryResult](ctx context.Context, o *runner.Observer, database, text string, values map[string]string,
) (result T, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	err = member.Server(o.View).Query(ctx, o, database, text, values, &result)
	return result, err
}

// addFault adds a cause. detail may be empty.
func (r *report) addFault(f runner.Finding, what, detail string, cure advice.Text) {
	if f.Kind = runner.FaultCause; f.Stops|f.Hinders != 0 {
		f.Layer = runner.LayerClients
	}
	f = f.Cure(what, cure).Explain("%s", detail)
	f.Object = journald.Clean(f.Object)
	r.findings = append(r.findings, f)
}

func (r *report) addNote(subject, text string) {
	r.notes = append(r.notes, runner.Note{Subject: subject, Text: advice.Say(text)})
}

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04Z") }

func formatMillions(n int64) string { return fmt.Sprintf("%d million", n/1e6) }
