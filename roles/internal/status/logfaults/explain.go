package logfaults

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/status/pgcodes"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/roles/internal/psql"
	"github.com/pgrun/pgrun/runner"
)

// newConnections is the object of a fault that keeps every role from logging in.
const newConnections = "new connections"

func (s *series) describeVictim() string {
	if pgcodes.IsFailedStart(s.last) {
		return newConnections
	}
	who := "some clients"
	if s.last.User != "" && s.last.User != "[unknown]" {
		who = `role "` + clean(s.last.User) + `"`
	} else if s.Fault == fault.BackgroundErrors || s.Fault == fault.DataCorrupted {
		who = "the " + cmp.Or(clean(s.last.Process), "server")
	}
	if s.last.Database != "" && s.last.Database != "[unknown]" {
		who += ` in database "` + clean(s.last.Database) + `"`
	}
	return who
}

// describeErrors gives the count and one line.
func (s *series) describeErrors(now time.Time) string {
	text := "1 error"
	if len(s.times) > 1 {
		text = fmt.Sprintf("%d errors in %s, the last", len(s.times), formatSpan(s.end().Sub(s.times[0])))
	}
	if s.isSampled {
		text = "at least " + text
	}
	text += " " + formatSpan(now.Sub(s.end())) + " ago"
	if s.Fault == fault.LoginsRefused && s.last.Client != "" {
		text += " from " + clean(s.last.Client)
	}
	line := s.last.Text
	if reason, _, _ := strings.Cut(s.last.Detail, "\n"); s.last.State == "28P01" && !strings.Contains(reason, "pg_hba") {
		line = strings.TrimSuffix(line+"; "+reason, "; ") // such as an expired password, of which the client is not told
	}
	if len(s.states) > 1 {
		text += fmt.Sprintf(", %d of them with this SQLSTATE", s.states[s.last.State])
	}
	return text + " (" + clean(s.last.State+" "+line) + ")"
}

func (s *series) toFinding(from source, now time.Time) runner.Finding {
	f := runner.Finding{
		Code: s.Fault, Object: clean(s.last.User), Layer: runner.LayerClients, Hinders: from.abilities,
		Query: clean(s.last.Statement), Ago: now.Sub(s.end()),
	}
	who := s.describeVictim()
	what, cure := "statements of "+who+" fail", adviseByState(from, s.last)
	f.Harm = "some statements fail on " + from.host.Name
	if s.hasCause {
		f.Ago = 0 // the fault is not past
		file := quote.ShellIfNeeded(path.Join(from.dataDir, pgcodes.FindDataFile(s.last)))
		cure = advice.RunOn(from.host.Name, "sudo chown -h postgres: "+file+" && sudo -u postgres chmod u+rw "+file)
	}
	switch s.Fault {
	case fault.LoginsRefused:
		what, cure, f.Harm = "logins of "+who+" are refused", adviseLogin(from, s.last), ""
	case fault.InsufficientResources:
		if pgcodes.IsFailedStart(s.last) {
			what, cure, f.Object, f.Kind = who+" fail", adviseFailedStart(from, s.last), newConnections, runner.FaultCause
			f.Harm = "only connected clients are served on " + from.host.Name
		}
	case fault.PoolerErrors:
		what, f.Harm = "connections of "+who+" fail", ""
	case fault.PoolSessionState:
		what, f.Object, f.Hinders = "notifications for "+who+" are lost in the pool", f.Object+"/LISTEN", 0
		cure = pooling.AdviseReconnect("give the client that runs LISTEN " + pooling.UseDirect)
	case fault.ReadOnlySessions:
		what, cure, f.Hinders = "sessions of "+who+" are read-only on the primary", s.adviseReadOnly(from), runner.Writes
	case fault.BackgroundErrors:
		what, f.Layer, f.Hinders = who+" keeps failing", runner.LayerOther, 0
	case fault.DataCorrupted:
		what, cure = cmp.Or(s.relation, "data")+" is damaged", s.adviseRepair(from)
		if f.Object, f.Kind = from.host.Name, runner.FaultCause; now.Sub(s.end()) > maxSilence {
			f.Hinders = 0
		}
		return f.Cure(what, cure).Explain("For %s, %s logged %s.", who, from, s.describeErrors(now))
	}
	return f.Cure(what, cure).Explain("%s logged %s.", from, s.describeErrors(now))
}

func isPreparedStatementError(m hostlog.Message) bool {
	cause := pgcodes.LookupPoolCause(m)
	return cause == pgcodes.CachedPlan || cause == pgcodes.PreparedStatement
}

func adviseByState(from source, m hostlog.Message) advice.Text {
	if from.hasPooler && isPreparedStatementError(m) {
		return pooling.AdviseByCause(pgcodes.LookupPoolCause(m))
	}
	more := journald.More(from.host.Name, from.unit)
	switch m.State {
	case "2200H":
		return advice.Say("raise the limit with ALTER SEQUENCE; if the type allows no more, first change the column " +
			"to bigint, which rewrites the table")
	case "40001", "40P01":
		return advice.Say("WAL replay cancels the statements; in postgres.parameters, raise " +
			"max_standby_streaming_delay, which lets replicas lag, or turn hot_standby_feedback on")
	case "26000", "42P05":
		return advice.Say("a pool in transaction mode does not keep what PREPARE has made; let the driver prepare " +
			"statements, or set pgbouncer.pool_mode to session")
	case "0A000":
		if m.User != "" {
			return advice.Say("sessions keep plans from before a table changed; end them with pg_terminate_backend")
		}
	case "53400":
		return advice.Say("change the statement, which -v shows, or raise that limit in postgres.parameters")
	case "53200":
		if m.Hint == "" { // that of a full lock table names the setting
			return advice.Say("change the statement, which -v shows; or " + lessMemory)
		}
	}
	if m.Hint != "" {
		return advice.Say("PostgreSQL's hint is: " + strings.TrimSuffix(clean(m.Hint), ".") + "; ").Add(more)
	}
	return journald.NoCure(from.host.Name, from.unit)
}

func adviseFailedStart(from source, m hostlog.Message) advice.Text {
	host := from.host.Name
	switch {
	case pgcodes.IsSegmentLost(m): // restart.yml would have to log in
		cure := advice.Say("something has deleted PostgreSQL's files in /dev/shm, as logind does unless RemoveIPC is "+
			"off; to create them again, ").RunOn(host, "sudo systemctl restart patroni")
		if from.abilities&runner.Writes != 0 {
			cure = cure.Say(", which may cause a failover")
		}
		return cure
	case m.State == "53200" && m.Hint != "":
		return adviseByState(from, m)
	case m.State == "53200":
		return advice.Say(lessMemory)
	case m.IsFatal():
		return advice.Say("end sessions that are not needed, or raise the limit of open files: LimitNOFILE of " +
			"patroni.service, or fs.file-max")
	}
	return advice.Say("end sessions that are not needed, free memory, or raise the limit of processes: TasksMax or "+
		"LimitNPROC of patroni.service, or kernel.pid_max; to see the unit's limits, ").
		RunOn(host, "systemctl show patroni -p TasksCurrent,TasksMax,LimitNPROCSoft,MemoryCurrent,MemoryMax")
}

func adviseLogin(from source, m hostlog.Message) advice.Text {
	mentions := func(parts ...string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(m.Text, part) })
	}
	switch {
	case m.State == "28P01", mentions("SASL auth", "password auth"):
		return advice.Say("give the client the role's password, or stop the client; if the password was changed " +
			"outside the inventory, ").Run("site.yml")
	case lacksRule(m):
		return advice.Say("if the client is wanted, let it use TLS, or add a rule to postgres.hba and ").Run("site.yml")
	case m.State == "53300", mentions("connections exceeded"):
		return advice.Say("let the application open fewer connections, or raise that limit")
	case mentions("startup parameter"):
		return advice.Say("remove that parameter from the client, and add it to the role's settings in postgres.roles")
	case m.State == "08P01", mentions("TLS handshake", "certificate"):
		return advice.Say("check the client's certificate, its CA file and its version of TLS")
	case m.State == "3D000", m.State == "28000", m.State == "42501", mentions("no such "):
		return advice.Say("correct the client's connection string; or, if the inventory allows this login, ").Run("site.yml")
	}
	return journald.NoCure(from.host.Name, from.unit)
}

// adviseReadOnly ends only the sessions that have had the error. A later one with the same PID is spared.
func (s *series) adviseReadOnly(from source) advice.Text {
	const maxPIDs = 50
	pids := slices.Sorted(maps.Keys(s.pids))
	if len(pids) == 0 {
		return advice.Say("remove default_transaction_read_only from the role's settings, or READ ONLY from the client")
	}
	if from.hasPooler {
		return advice.Say("a client's SET or a former default stays on a connection of PgBouncer's pool; ").
			Add(pooling.AdviseReconnect("let clients use BEGIN READ ONLY, or "+pooling.UseDirect)).
			Say("; if clients then still cannot write, as from PgBouncer 1.26 on, ").
			Run("reconnect.yml", "-e", "disconnect=true")
	}
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(pids[:min(len(pids), maxPIDs)]), "[]"), " ", ", ")
	end := "SELECT pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.pg_stat_activity " +
		"WHERE pid OPERATOR(pg_catalog.=) ANY ('{" + list + "}') " +
		"AND backend_start OPERATOR(pg_catalog.<) '" + s.end().UTC().Format(time.RFC3339Nano) + "'"
	return advice.Say("a client's SET stays on a pooled connection, so let clients use BEGIN READ ONLY instead; to end " +
		"the sessions that have failed, ").Add(psql.Run(from.host, end))
}

func (s *series) adviseRepair(from source) advice.Text {
	host := from.host.Name
	check := advice.Say("check the disks of " + host + "; ")
	if s.last.State == "XX002" || strings.HasPrefix(s.relation, "index ") {
		return check.Say("then rebuild the index with REINDEX on the primary")
	}
	if from.abilities&runner.Writes == 0 {
		return check.Say("if the primary can read the same data, ").Run("reinit.yml", "-e", "host="+host)
	}
	if s.relation == "" {
		check = check.Say("if it is an index, REINDEX it; ")
	}
	// Nothing is deleted before the operator has seen that another copy is sound.
	return check.Say("if a replica can read the same data, ").Run("switchover.yml").
		Say(", and then reinitialize " + host + "; otherwise restore a backup")
}
