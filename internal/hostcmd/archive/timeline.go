package archive

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/pg/wal"
)

// A server that was promoted while another member is the leader must not archive its timeline. Every server that starts
// would follow that stray timeline, and eventually no server could become the leader. PostgreSQL archives a timeline's
// history file before its WAL, so refusing that file keeps the whole timeline out of the archive.
var errStray = errors.New("another member is the leader: refused to archive the timeline of this server")

// leadership is what Patroni reports about the leader.
type leadership struct {
	answered  bool
	another   bool // another member is the leader
	timeline  int  // that member's timeline; 0 until it reports one
	isPrimary bool // this member is the leader, and not that of a standby cluster
}

func (a *archiver) queryLeadership() (leadership, error) {
	out := captureOutput("timeout", "10", "patronictl", "-c", "/etc/patroni/config.yml", "list", "-f", "json")
	line, _, _ := bytes.Cut(out, []byte("\n"))
	if !json.Valid(line) {
		return leadership{}, nil
	}
	var members []struct {
		Member, Role string
		TL           json.RawMessage // a number, or "" if it is not known
	}
	if err := json.Unmarshal(line, &members); err != nil {
		return leadership{}, fmt.Errorf("patronictl list: %w", err)
	}
	for _, m := range members {
		if strings.Contains(m.Role, "Leader") {
			timeline, _ := strconv.Atoi(strings.Trim(string(m.TL), `"`))
			isOwn := m.Member == a.Member
			return leadership{answered: true, another: !isOwn, timeline: timeline, isPrimary: isOwn && m.Role == "Leader"}, nil
		}
	}
	return leadership{answered: members != nil}, nil
}

// refuseStray refuses to archive a timeline history file while another member is the leader.
func (a *archiver) refuseStray(history string) error {
	refused := a.Locks + "-refused-" + path.Base(history)
	l, err := a.queryLeadership()
	switch {
	case err != nil:
		return err
	case l.another:
		touchFile(refused)
		return errStray
	case l.answered:
		_ = os.Remove(refused)
	// Patroni did not respond, so repeat the earlier refusal. PostgreSQL retries many times, and a single timeout on a
	// busy host must not let the file through.
	case osfile.Exists(refused):
		return errStray
	}
	return nil
}

// refuseDiverged refuses to archive a former leader's WAL file whose timeline is not in the current leader's history.
func (a *archiver) refuseDiverged(file string) error {
	leaders, err := a.leadersLineage()
	if err != nil {
		return err
	}
	diverged := func(name string) bool {
		timeline := wal.TimelineOf(name)
		return leaders != "" && !strings.HasPrefix(leaders, readLineage("pg_wal/"+wal.HistoryName(timeline), timeline))
	}
	// Patroni archives these files before the former leader rejoins. By then, the current leader may have reused the
	// number of a diverged timeline.
	if diverged(path.Base(file)) {
		return errStray
	}
	if queued, _ := listUnarchived(); slices.ContainsFunc(queued, diverged) {
		return os.Setenv(asyncVariable, "n") // pgBackRest would archive the whole queue
	}
	return nil
}

// readLineage returns a timeline's ancestry from its history file: each ancestor timeline with its end LSN, and then
// the timeline's own number.
func readLineage(history string, own int) string {
	var lines strings.Builder
	for _, ancestor := range readHistory(history, own).Ancestors {
		fmt.Fprintf(&lines, "%d\t%s\n", ancestor.Timeline, ancestor.End)
	}
	return lines.String() + strconv.Itoa(own) + "\t"
}

// leadersLineage returns the ancestry of the leader's timeline in readLineage's format, or "" if no other member is the
// leader. It is called for each segment, so the result is cached for a minute.
func (a *archiver) leadersLineage() (string, error) {
	known := a.Locks + "-leads"
	if fileAge(known) <= 60 {
		return osfile.Text(known), nil
	}
	history := known + ".history"
	_ = os.Remove(history)
	timeline, err := a.leadersTimeline(history)
	if err != nil {
		return "", err
	}
	if timeline == 0 {
		return "", nil
	}
	text := readLineage(history, timeline)
	return text, os.WriteFile(known, []byte(text), 0o666)
}

// leadersTimeline returns the leader's timeline and fetches its history file. It returns 0 if no other member is the
// leader.
func (a *archiver) leadersTimeline(history string) (int, error) {
	timeline := 0
	for try := range 15 { // a new leader soon reports its timeline and archives the history file
		if try > 0 {
			time.Sleep(a.Retry)
		}
		if len(a.listReachable(false)) == 0 {
			break
		}
		l, err := a.queryLeadership()
		switch {
		case err != nil:
			return 0, err
		case l.another:
			timeline = l.timeline
		case l.answered:
			return 0, nil
		}
		found, failed := a.fetchHistory(timeline, history)
		if found {
			return timeline, nil
		}
		if failed {
			break
		}
	}
	return 0, exitStatus(1)
}

func (a *archiver) fetchHistory(timeline int, to string) (found, failed bool) {
	if timeline <= 1 { // the first timeline has no history file
		return timeline == 1, false
	}
	for _, r := range a.listReachable(false) {
		code := a.archiveGet(r, wal.HistoryName(timeline), to)
		found, failed = found || code == 0, failed || code != exitMissing
	}
	return found, failed
}

// isSupersededBy reports whether recovery along a history file reads a later timeline instead of a segment. It returns
// false if that is unknown.
func isSupersededBy(history, segment string, size int64) bool {
	timeline := wal.TimelineOf(path.Base(history))
	if !wal.IsSegment(segment) || size == 0 || wal.TimelineOf(segment) >= timeline {
		return false
	}
	h := readHistory(history, timeline)
	return len(h.Ancestors) > 0 && !h.IsInherited(wal.SegmentOf(segment), size)
}
