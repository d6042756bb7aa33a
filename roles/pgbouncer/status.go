package pgbouncer

import (
	"bytes"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/status/logfaults"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/runner"
)

// poolerFault classifies a pooler that is down, or whose console fails.
func poolerFault(v *runner.View) runner.Finding {
	return runner.Finding{
		Code: fault.PoolerUnhealthy, Layer: runner.LayerClients, Broken: true, Stops: poolerAbilities(v),
		Harm: "clients cannot connect through PgBouncer", Settles: 10 * time.Second,
	}
}

// collectStatus adds what the pooler has refused, unless its state already shows that it keeps clients out.
func (r *Role) collectStatus(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	var status runner.Status
	if status.AddFindings(r.findStalls(ctx, o)...); len(status.Findings) > 0 {
		return status, nil
	}
	status, err := r.serviceSpec(o.View).Status(ctx, o)
	if err != nil {
		return status, err
	}
	status.Notes = append(status.Notes, noteAdvisories(ctx, o)...)
	var open logfaults.PooledServers
	if slices.ContainsFunc(status.Facts, func(f runner.Fact) bool { return f.Name == details.FactClients }) {
		open = r.addPool(ctx, o, &status) // the console has answered
	}
	if !slices.ContainsFunc(status.Findings, func(f runner.Finding) bool { return f.Stops|f.Hinders != 0 }) {
		logfaults.ReadPooler(ctx, o, unitNames(r.wantedProcesses()), poolerAbilities(o.View), open).AddTo(&status)
	}
	return status, nil
}

// statusFacts reports how many clients are connected, and how many of them wait for a server.
func (r *Role) statusFacts(ctx context.Context, o *runner.Observer) ([]runner.Fact, error) {
	pools, err := r.readPools(ctx, o)
	if err != nil {
		return nil, err
	}
	active, waiting := 0, 0
	for _, pool := range pools {
		if pool["database"] == "pgbouncer" { // the admin console
			continue
		}
		active, waiting = active+number(pool["cl_active"]), waiting+number(pool["cl_waiting"])
	}
	return []runner.Fact{
		{Name: details.FactClients, Value: strconv.Itoa(active + waiting), Values: values.Figure("clients", active+waiting)},
		{Name: "waiting", Value: strconv.Itoa(waiting), Values: values.Figure("waiting", waiting)},
	}, nil
}

// readPools returns the pools of all processes.
func (r *Role) readPools(ctx context.Context, o *runner.Observer) (pools []map[string]string, err error) {
	all, err := runningProcesses(ctx, o)
	for _, p := range all {
		more, unknown := r.showTable(ctx, o, p, poolsTable)
		pools, err = append(pools, more...), errors.Join(err, unknown)
	}
	return pools, err
}

// findCauses returns what keeps clients from getting through a running pooler.
func (r *Role) findCauses(ctx context.Context, o *runner.Observer, _ error) ([]runner.Finding, error) {
	timer, err := o.Unit(ctx, resumeTimer+".timer")
	if err != nil {
		return nil, err
	}
	if timer.Running() {
		causes, err := r.findHold(ctx, o, timer.Started)
		return append(causes, r.findFailedLookups(ctx, o)...), err
	}
	causes, err := r.findPauses(ctx, o)
	if causes = append(causes, r.findFailedLookups(ctx, o)...); len(causes) > 0 || err != nil {
		return causes, err
	}
	return append(r.findQueues(ctx, o), r.findClientLimit(ctx, o)...), nil
}

// lookupWindow is how long a failed password lookup counts.
const lookupWindow = 20 * time.Second

// failedLookup matches what PgBouncer logs if the server rejects its own role, or its auth_query.
var failedLookup = regexp.MustCompile(`(server login failed|error in auth_query|error response from auth_query)` +
	`($| \(|.*(pgbouncer|login))`)

// findLastFailedLookup returns what PgBouncer logged of its last failed lookup, or "". One that the server ended with
// FATAL does not count: a shutdown does that to any session, and the next lookup works.
func findLastFailedLookup(lines []string) (failure string) {
	wasEnded := false
	for _, line := range lines {
		at := failedLookup.FindStringIndex(line)
		_, reply, _ := strings.Cut(line, "error in auth_query: ")
		severity, _, _ := strings.Cut(reply, ":")
		switch {
		case strings.Contains(line, "process up: PgBouncer"): // the restart may have been the repair
			failure = ""
		case hostlog.UntranslateSeverity(severity) == "FATAL":
			wasEnded = true
		case wasEnded && strings.Contains(line, "error response from auth_query"):
			wasEnded = false
		case at != nil:
			failure = line[at[0]:]
		}
	}
	return failure
}

// findFailedLookups reports a pooler that cannot look up passwords. A status has no password to try that, so it reads
// the log, but only if the pool for lookups has been used and has no connection.
func (r *Role) findFailedLookups(ctx context.Context, o *runner.Observer) []runner.Finding {
	all, _ := runningProcesses(ctx, o) // statusFacts reports these errors
	for _, p := range all {
		if !r.isLookupPoolEmpty(ctx, o, p) {
			continue
		}
		lines := journald.Read(ctx, o, unitNames([]process{p})[0], time.Now().Add(-lookupWindow))
		if last := findLastFailedLookup(lines); last != "" {
			f := runner.Finding{
				Code: fault.PoolerLookupFailed, Layer: runner.LayerClients, Kind: runner.FaultCause, Settles: lookupWindow,
				Stops: poolerAbilities(o.View), Harm: "no client can log in through PgBouncer",
			}
			cure := advice.Say("to set up PgBouncer's role and function, ").Run("site.yml")
			return []runner.Finding{f.Cure("PgBouncer cannot look up passwords", cure).
				Explain("No client can log in. PgBouncer logged: %s", journald.Clean(last))}
		}
	}
	return nil
}

// isLookupPoolEmpty reports whether the pool for lookups has been used and has no connection.
func (r *Role) isLookupPoolEmpty(ctx context.Context, o *runner.Observer, p process) bool {
	pools, _ := r.showTable(ctx, o, p, poolsTable) // statusFacts reports this error
	return slices.ContainsFunc(pools, func(pool map[string]string) bool {
		return pool["database"] == "pgrun_login" && pool["sv_active"]+pool["sv_idle"]+pool["sv_used"] == "000"
	})
}

// findPauses reports manual pauses.
func (r *Role) findPauses(ctx context.Context, o *runner.Observer) (findings []runner.Finding, err error) {
	all, err := runningProcesses(ctx, o)
	for _, p := range all {
		more, unknown := r.findPausesOf(ctx, o, p)
		findings, err = append(findings, more...), errors.Join(err, unknown)
	}
	return findings, err
}

// findPausesOf reports whether an operator paused a process, or paused or disabled any of its databases.
func (r *Role) findPausesOf(ctx context.Context, o *runner.Observer, p process) ([]runner.Finding, error) {
	state, err := r.showTable(ctx, o, p, stateTable)
	if err != nil {
		return nil, err
	}
	unitName, whenDone := unitNames([]process{p})[0], advice.Say("when the work is done, ")
	f := runner.Finding{
		Code: fault.PoolerPaused, Object: unitName, Layer: runner.LayerClients, Kind: runner.FaultCause, Broken: true,
	}
	if isPaused(state) {
		f.Stops, f.Harm = poolerAbilities(o.View), "all clients of PgBouncer wait"
		return []runner.Finding{f.Cure("somebody paused PgBouncer",
			whenDone.RunOn(o.Host.Name, "sudo "+strings.Join(resumeCommand([]process{p}), " ")))}, nil
	}
	databases, err := r.showTable(ctx, o, p, databasesTable)
	if err != nil {
		return nil, err
	}
	f.Hinders = poolerAbilities(o.View)
	var findings []runner.Finding
	for _, database := range databases {
		name := database["name"]
		if database["paused"] == "1" {
			f.Object = unitName + "/" + name + "/paused"
			f.Harm = fmt.Sprintf("clients of database %q wait", name)
			findings = append(findings, f.Cure(fmt.Sprintf("somebody paused database %q at PgBouncer", name),
				whenDone.Add(r.adviseConsole(o.Host.Name, p, "RESUME", name))))
		}
		if database["disabled"] == "1" {
			f.Object = unitName + "/" + name + "/disabled"
			f.Harm = fmt.Sprintf("clients of database %q are rejected", name)
			findings = append(findings, f.Cure(fmt.Sprintf("somebody disabled database %q at PgBouncer", name),
				whenDone.Add(r.adviseConsole(o.Host.Name, p, "ENABLE", name))))
		}
	}
	return findings, nil
}

// adviseConsole explains how to run a console command for a database. It omits a database name with special
// characters, since such a name could break out of the quotes and inject a command.
func (r *Role) adviseConsole(host string, p process, command, name string) advice.Text {
	console := fmt.Sprintf("sudo -u postgres psql -h %s -p %d -d pgbouncer", p.Sockets(), r.Port)
	if !plainName.MatchString(name) {
		return advice.RunOn(host, console).Say("; then enter " + command + " for that database")
	}
	return advice.RunOn(host, fmt.Sprintf(`%s -c '%s "%s"'`, console, command, name))
}

// consoleTable is the result of a SHOW command.
type consoleTable int

const (
	poolsTable consoleTable = iota
	stateTable
	databasesTable
	serversTable
)

func (t consoleTable) firstColumn() string { return []string{"database", "key", "name", "type"}[t] }

// showTable returns the rows of a console SHOW command, keyed by column name.
func (r *Role) showTable(ctx context.Context, o *runner.Observer, p process, table consoleTable) ([]map[string]string,
	error) {
	// One psql prints all tables, and its output is cached: starting psql costs more than the commands.
	show := r.consoleCommand(o.View, p, "SHOW POOLS")
	show.Argv, show.Recall = append(show.Argv, "-c", "SHOW STATE", "-c", "SHOW DATABASES", "-c", "SHOW SERVERS"), true
	result, err := o.Query(ctx, show)
	if err != nil {
		return nil, observe.Hint(poolerFault(o.View), fmt.Errorf("cannot read from PgBouncer's console: %w", err),
			advice.Say("if PgBouncer cannot read "+usersPath+" or its other files, ").Run("site.yml"))
	}
	reader := csv.NewReader(bytes.NewReader(result.Stdout))
	reader.FieldsPerRecord = -1
	records, err := reader.ReadAll()
	if err != nil {
		return nil, fmt.Errorf("cannot read from PgBouncer's console: %w", err)
	}
	var header []string
	var rows []map[string]string
	for _, record := range records {
		if len(record) != len(header) { // adjacent tables differ in their number of columns
			header = record
			continue
		}
		if header[0] != table.firstColumn() {
			continue
		}
		row := map[string]string{}
		for i, value := range record {
			row[header[i]] = value
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// consoleCommand returns a psql command that runs command on the admin console of process p. The output is CSV with a
// header.
func (r *Role) consoleCommand(v *runner.View, p process, command string) modules.Command {
	psql := psqlPath(v)
	return modules.Command{
		Argv: []string{psql, "-X", "-q", "-w", "--csv", "-h", p.Sockets(), "-p", strconv.Itoa(r.Port), "-d", "pgbouncer", "-c", command},
		User: "postgres",
	}
}

// psqlPath avoids the psql in the PATH, which is Debian's wrapper and takes longer than a command itself.
func psqlPath(v *runner.View) string {
	return fmt.Sprintf("/usr/lib/postgresql/%d/bin/psql", runner.Section[*cluster.Role](v).PostgresVersion)
}
