package logfaults

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/status/pgcodes"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// maxPoolerLines bounds the time that journalctl takes.
const maxPoolerLines = 1000

// PooledServers has the start of each server connection in transaction mode, by its address in PgBouncer's memory.
type PooledServers map[string]time.Time

// lostNotification is what PgBouncer logs if a NOTIFY arrives on a connection that no client is using.
const lostNotification = " got packet 'A' from server when not linked"

// isStillListening reports whether a line is about a lost notification on a connection that is still open.
func (open PooledServers) isStillListening(line string, at time.Time) bool {
	pointer, _, _ := strings.Cut(strings.TrimPrefix(line, "S-"), ":")
	start, isOpen := open[pointer]
	// The start is in whole seconds, and a new connection gets the address of the one that it replaces.
	return isOpen && start.Add(time.Second).Before(at) && strings.HasSuffix(line, lostNotification)
}

// ReadPooler reads what this host's PgBouncer has refused. abilities is what clients do through it.
func ReadPooler(ctx context.Context, o *runner.Observer, units []string, abilities runner.Ability,
	open PooledServers,
) (r Report) {
	from := source{title: "PgBouncer", unit: units[0], host: o.Host, abilities: abilities}
	// journald has an index of priorities, so the lines about logins that succeeded cost nothing.
	argv := []string{
		"journalctl", "--no-pager", "--quiet", "--all", "--output=short-unix", "--priority=err..warning", "--reverse",
		"--lines=" + strconv.Itoa(maxPoolerLines), fmt.Sprintf("--since=@%d", time.Now().Add(-pgcodes.ErrorWindow).Unix()),
	}
	for _, unit := range units {
		argv = append(argv, "_SYSTEMD_UNIT="+linux.UnitName(unit))
	}
	list, now := readUntilClear(ctx, func() []*series {
		result, err := o.Query(ctx, modules.Command{Argv: argv})
		if err != nil {
			r.addUnread(from, err)
			return nil
		}
		return listRefusals(strings.Split(string(result.Stdout), "\n"), open)
	})
	r.addSeries(from, list, now)
	return r
}

// listRefusals takes the newest line first.
func listRefusals(lines []string, open PooledServers) []*series {
	all := tally{}
	for _, line := range slices.Backward(lines) {
		stamp, _, _ := strings.Cut(line, " ")
		micros, err := strconv.ParseInt(strings.Replace(stamp, ".", "", 1), 10, 64)
		if err != nil { // a further line of a message
			continue
		}
		_, text, _ := strings.Cut(line, "]: ")
		at, m := time.UnixMicro(micros), parseRefusal(text)
		if open.isStillListening(text, at) {
			m = parseRefusal(strings.TrimSuffix(text, lostNotification))
			m.Text = "a notification came while no client had the connection"
			all.add(pgcodes.ErrorVerdict{Verdict: pgcodes.Verdict{Fault: fault.PoolSessionState, Count: 1}}, at, m)
			continue
		}
		isOwn := isOwnRole(m.User) || strings.HasPrefix(m.Client, "unix")
		if v := pgcodes.LookupRefusal(m.Text); m.Text != "" && v.IsFault() && !isOwn && !isFromFuture(at) {
			all.add(v, at, m)
		}
	}
	for _, s := range all {
		s.isSampled = len(lines) > maxPoolerLines
		s.isUncured = s.Fault == fault.PoolSessionState
	}
	return all.listReached()
}

// parseRefusal parses "C-0x1: DATABASE/ROLE@ADDRESS:PORT pooler error: REASON". Text is "" if a line is no refusal.
func parseRefusal(line string) (m hostlog.Message) {
	if strings.HasPrefix(line, "TLS handshake error") || strings.HasPrefix(line, "accept() failed") {
		return hostlog.Message{Text: line}
	}
	client, reason, _ := strings.Cut(line, " pooler error: ")
	_, client, _ = strings.Cut(client, ": ")
	login, address, hasAddress := strings.CutLast(client, "@")
	if !hasAddress {
		return m
	}
	database, role, _ := strings.Cut(login, "/")
	address = strings.TrimSuffix(strings.TrimRight(address, "0123456789"), ":")
	return hostlog.Message{
		Text: reason, Client: address, User: strings.TrimPrefix(role, "(nouser)"),
		Database: strings.TrimPrefix(database, "(nodb)"),
	}
}
