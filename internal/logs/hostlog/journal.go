package hostlog

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"path"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// unitPattern assigns the units of a glob pattern to a service.
type unitPattern struct {
	pattern string
	service Service
}

func unitPatterns() []unitPattern {
	return []unitPattern{
		{"patroni.service", Patroni}, {"pgrun-watchdog.service", Patroni}, {"pgrun-fence*.service", Patroni},
		{"pgrun-watch.service", Watch},
		{"etcd.service", Etcd}, {"pgrun-etcd-*.service", Etcd},
		{"haproxy.service", HAProxy},
		{"pgbouncer.service", PgBouncer}, {"pgbouncer-process@*.service", PgBouncer},
		{"keepalived.service", VIP}, {"pacemaker.service", VIP}, {"corosync.service", VIP},
		{"pgbackrest.service", PgBackRest}, {"pgbackrest-*.service", PgBackRest}, {"pgrun-backup*.service", PgBackRest},
		{"pgrun-missing-wal*.service", PgBackRest}, {"pgrun-restore*.service", PgBackRest},
		{"systemd-journald.service", System}, {"systemd-logind.service", System}, {"systemd-oomd.service", System},
	}
}

const (
	// A page is what one call of journalctl returns. A Reader leaves out the middle of more than maxOutput bytes.
	maxOutput      = 1 << 20
	maxPageRecords = 2000
)

// journal reads the entries of journald that a filter selects, page by page.
type journal struct {
	reader   modules.Reader
	query    Query
	filter   []string
	position string // the option with which journalctl continues
	pageSize int
	page     []record
	isLast   bool               // no page follows the current one
	services map[string]Service // by unit
}

// newJournals returns one journal for the units and one for the kernel, since journalctl cannot select both at once.
func newJournals(r modules.Reader, q Query) []*journal {
	var units []string
	for _, u := range unitPatterns() {
		// PostgreSQL writes to Patroni's unit until its collector runs.
		if q.hasService(u.service) || u.pattern == "patroni.service" && q.hasService(Postgres) {
			units = append(units, "--unit="+u.pattern)
		}
	}
	var journals []*journal
	add := func(filter ...string) {
		// With --since, some versions take --lines as the last lines. A cursor may consist of a time alone.
		start := fmt.Sprintf("--cursor=t=%x", max(q.Since.UnixMicro(), 1))
		journals = append(journals, &journal{
			reader: r, query: q, filter: filter, position: start, pageSize: maxPageRecords, services: map[string]Service{},
		})
	}
	if len(units) > 0 {
		add(units...)
	}
	if q.hasService(Kernel) {
		add("_TRANSPORT=kernel")
	}
	return journals
}

func (j *journal) next(ctx context.Context) (Entry, error) {
	if err := j.fillPage(ctx); err != nil {
		return Entry{}, err
	}
	if len(j.page) == 0 || j.query.endsBefore(j.page[0].time) {
		j.isLast = false
		return Entry{}, io.EOF
	}
	first := j.page[0]
	j.page = j.page[1:]
	e := parseRecord(first, j.serviceOf(first))
	// journald stores each line of a traceback or a statement by itself. An error here comes again with the next call.
	for j.fillPage(ctx) == nil && len(j.page) > 0 {
		rest, continues := continuationOf(e, first, j.page[0])
		if !continues {
			break
		}
		if j.page = j.page[1:]; len(e.Text) < maxRecord {
			e.Text += "\n" + rest
		}
	}
	return e, nil
}

func (j *journal) serviceOf(r record) Service {
	if r.transport == "kernel" {
		return Kernel
	}
	service, known := j.services[r.unit]
	if known {
		return service
	}
	service = System
	for _, u := range unitPatterns() {
		if matches, _ := path.Match(u.pattern, r.unit); matches {
			service = u.service
		}
	}
	j.services[r.unit] = service
	return service
}

// fillPage reads the next page if the current one is used up.
func (j *journal) fillPage(ctx context.Context) error {
	if len(j.page) > 0 || j.isLast {
		return nil
	}
	argv := append([]string{
		"journalctl", "--no-pager", "--quiet", "--output=export", j.position, "--lines=" + strconv.Itoa(j.pageSize),
		"--output-fields=MESSAGE,PRIORITY,SYSLOG_IDENTIFIER,_PID,_TRANSPORT,_SYSTEMD_UNIT,UNIT,COREDUMP_UNIT",
	}, j.filter...)
	result, err := j.reader.Query(ctx, modules.Command{Argv: argv})
	if err != nil {
		return fmt.Errorf("cannot read journald's log: %w", shortenError(err))
	}
	output, isCut := result.Stdout, len(result.Stdout) > maxOutput
	if isCut {
		output = output[:maxOutput/2]
	}
	page, partial := parseExport(output)
	j.isLast = !isCut && len(page) < j.pageSize
	if len(page) == 0 && partial.cursor != "" { // one record is larger than a page
		page = append(page, partial)
	}
	if j.page = page; len(page) > 0 {
		j.position = "--after-cursor=" + page[len(page)-1].cursor
		j.pageSize = min(max(len(page)*(maxOutput*3/4)/len(output), 1), maxPageRecords)
	}
	return nil
}

// record is an entry as journald stores it.
type record struct {
	cursor, boot, unit, identifier, pid, transport, priority, message string
	time                                                              time.Time
}

// parseExport parses the Journal Export Format. It also returns the record within which the data ends, if any.
func parseExport(data []byte) (records []record, partial record) {
	var subject string // the unit that systemd, or its handler of core dumps, speaks of
	for len(data) > 0 {
		if data[0] == '\n' {
			partial.unit = cmp.Or(subject, partial.unit)
			records = append(records, partial)
			partial, subject, data = record{}, "", data[1:]
			continue
		}
		var name, value []byte
		name, value, data = cutField(data)
		if string(name) == "UNIT" || string(name) == "COREDUMP_UNIT" {
			subject = string(value)
		}
		partial.setField(name, value)
	}
	return records, partial
}

// cutField splits off the first field. A value that is not plain text follows its length, on the next line.
func cutField(data []byte) (name, value, rest []byte) {
	const lengthSize = 8
	line, rest, _ := bytes.Cut(data, []byte("\n"))
	name, value, isText := bytes.Cut(line, []byte("="))
	if isText {
		return name, value, rest
	}
	if len(rest) < lengthSize {
		return name, nil, nil
	}
	length, rest := binary.LittleEndian.Uint64(rest), rest[lengthSize:]
	if length >= uint64(len(rest)) {
		return name, rest, nil
	}
	return name, rest[:length], rest[length+1:]
}

func (r *record) setField(name, value []byte) {
	switch string(name) {
	case "__CURSOR":
		r.cursor = string(value)
	case "__REALTIME_TIMESTAMP":
		micros, _ := strconv.ParseInt(string(value), 10, 64)
		r.time = time.UnixMicro(micros)
	case "_BOOT_ID":
		r.boot = string(value)
	case "_SYSTEMD_UNIT":
		r.unit = string(value)
	case "SYSLOG_IDENTIFIER":
		r.identifier = string(value)
	case "_PID":
		r.pid = string(value)
	case "_TRANSPORT":
		r.transport = string(value)
	case "PRIORITY":
		r.priority = string(value)
	case "MESSAGE":
		r.message = string(value[:min(len(value), maxRecord)])
	}
}
