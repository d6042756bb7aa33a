package history

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// journalEntry has the fields by which journald finds boots, runs and failed units without reading the whole log.
type journalEntry struct {
	Micros  int64           `json:"__REALTIME_TIMESTAMP,string"`
	Message json.RawMessage `json:"MESSAGE"` // a list of bytes if it is not text
	Unit    string          `json:"UNIT"`
	Job     string          `json:"JOB_TYPE"`
	Run     json.RawMessage `json:"PGRUN_RUN"`
}

func (e journalEntry) toLine(service hostlog.Service) Line {
	entry := hostlog.Entry{Time: time.UnixMicro(e.Micros).UTC(), Service: service}
	_ = json.Unmarshal(e.Message, &entry.Text) // systemd's own messages are text
	return newLine(entry)
}

// maxEntries keeps the output of journalctl below the limit of a Reader.
const maxEntries = 1200

// queryJournal returns the newest entries that match, oldest first.
func queryJournal(ctx context.Context, r modules.Reader, p Period, fields string, matches ...string) (
	entries []journalEntry, err error,
) {
	argv := []string{
		"journalctl", "--no-pager", "--quiet", "--output=json", "--output-fields=" + fields, "--reverse",
		"--lines=" + strconv.Itoa(maxEntries), fmt.Sprintf("--since=@%d", max(p.Since.Unix(), 1)),
	}
	if !p.Until.IsZero() {
		argv = append(argv, fmt.Sprintf("--until=@%d", max(p.Until.Unix(), 1)))
	}
	result, err := r.Query(ctx, modules.Command{Argv: append(argv, matches...)})
	if err != nil {
		return nil, fmt.Errorf("cannot read journald's log: %w", err)
	}
	for decoder := json.NewDecoder(bytes.NewReader(result.Stdout)); ; {
		var e journalEntry
		switch err := decoder.Decode(&e); {
		case errors.Is(err, io.EOF):
			slices.Reverse(entries)
			return entries, nil
		case err != nil:
			return nil, fmt.Errorf("cannot parse the output of journalctl: %w", err)
		}
		entries = append(entries, e)
	}
}

// Boot is a start of the host's system.
type Boot struct {
	Line
	// Shutdown is the start of the shutdown before it. It is zero if there was none, or if IsFirst is set.
	Shutdown Line
	// IsFirst is set if journald has nothing about the boot before it.
	IsFirst bool
}

// readBoots finds boots by systemd's targets. The boot ID would not do: a container has that of its machine.
func readBoots(ctx context.Context, r modules.Reader) (boots []Boot, err error) {
	entries, err := queryJournal(ctx, r, Period{}, "MESSAGE,UNIT,JOB_TYPE",
		"_PID=1", "UNIT=sysinit.target", "UNIT=multi-user.target")
	var shutdown Line
	for _, e := range entries {
		switch {
		case e.Job == "stop" && shutdown.Time.IsZero():
			shutdown = e.toLine(hostlog.System)
		case e.Job == "start" && e.Unit == "sysinit.target":
			isFirst := len(boots) == 0 && shutdown.Time.IsZero()
			boots, shutdown = append(boots, Boot{e.toLine(hostlog.System), shutdown, isFirst}), Line{}
		case e.Job == "start": // back from rescue.target
			shutdown = Line{}
		}
	}
	return boots, err
}

// Run is a run of pgrun that has changed a host. It is stored in journald, so its JSON must stay readable.
type Run struct {
	ID       string    `json:"id"` // the same on all hosts
	Cluster  string    `json:"cluster"`
	Playbook string    `json:"playbook"`
	User     string    `json:"user"`            // who started it and where, as the controller states it
	Login    string    `json:"login,omitempty"` // the SSH user, if it became root by sudo
	Began    time.Time `json:"began"`
	Ended    time.Time `json:"ended,omitzero"` // zero in the entry that is written at the first change
	Changed  int       `json:"changed,omitempty"`
	Failed   bool      `json:"failed,omitempty"`
	// The releases that log their number also log whether the controller has reported the end of the run.
	Release    string `json:"release,omitempty"`
	IsFinished bool   `json:"finished,omitempty"`
}

// LogCommand returns the command that writes the run to journald.
func (r Run) LogCommand() modules.Command {
	const fields = "SYSLOG_IDENTIFIER=pgrun\nPRIORITY=5\nMESSAGE=%s\nPGRUN_RUN=%s\n"
	message := fmt.Sprintf("%q by %q is changing this host", r.Playbook, r.User)
	if !r.Ended.IsZero() {
		message = fmt.Sprintf("%q by %q has ended: changed=%d failed=%t", r.Playbook, r.User, r.Changed, r.Failed)
	}
	return modules.Command{
		Argv: []string{"logger", "--journald"}, Stdin: fmt.Appendf(nil, fields, message, record.New(r).Data),
	}
}

// readRuns reads only root's entries, since any user can write to journald.
func readRuns(ctx context.Context, r modules.Reader, p Period) (runs []Run, err error) {
	entries, err := queryJournal(ctx, r, p, "PGRUN_RUN", "_UID=0", "SYSLOG_IDENTIFIER=pgrun")
	for _, e := range entries {
		var text string
		var run Run
		if json.Unmarshal(e.Run, &text) == nil && json.Unmarshal([]byte(text), &run) == nil {
			runs = append(runs, run)
		}
	}
	return runs, err
}

// FailedJob is a backup or a restore test that has failed.
type FailedJob struct {
	What  string
	Time  time.Time
	Lines []Line
}

// unitFailed is the ID of systemd's message "Failed with result".
const unitFailed = "MESSAGE_ID=d9b373ed55a64feb8242e02dbe79a49c"

// ShowFailedJobs reports the failures of pgBackRest's units. jobs has a description for each unit.
func ShowFailedJobs(ctx context.Context, r modules.Reader, p Period, jobs map[string]string) (
	status runner.Status, err error,
) {
	matches := []string{"_PID=1", unitFailed}
	for unit := range jobs {
		matches = append(matches, "UNIT="+unit)
	}
	slices.Sort(matches)
	entries, err := queryJournal(ctx, r, p, "MESSAGE,UNIT", matches...)
	const maxExplained = 50 // each costs a call of journalctl
	for i, e := range entries {
		failed := e.toLine(hostlog.PgBackRest)
		job := FailedJob{What: jobs[e.Unit], Time: failed.Time, Lines: []Line{failed}}
		if len(entries)-i <= maxExplained {
			job.Lines = append(findLastError(ctx, r, e.Unit, failed.Time), failed)
		}
		record.Add(&status, job)
	}
	return status, err
}

// findLastError returns the error with which a unit's run ended, if it has logged one.
func findLastError(ctx context.Context, r modules.Reader, unit string, end time.Time) (last []Line) {
	query := hostlog.Query{
		Services: []hostlog.Service{hostlog.PgBackRest}, Since: end.Add(-time.Minute), Until: end, Routine: true,
	}
	for e, err := range hostlog.Read(ctx, r, query) {
		switch {
		case err != nil || e.Source != unit || e.BySystemd:
		case e.Level == hostlog.Error:
			last = []Line{newLine(e)}
		}
	}
	return last
}
