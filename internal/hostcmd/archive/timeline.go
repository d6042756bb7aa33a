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
)

// A server that was promoted while another leads must not archive its timeline: each server that starts would follow
// that one, and in the end nobody could lead. PostgreSQL archives the history of a timeline before its WAL, so nothing
// of it gets there.
var errStray = errors.New("another member leads: the timeline of this server is not archived")

// leadership is what Patroni says of the leader.
type leadership struct {
	answered bool
	another  bool // a member leads, and not this one
	timeline int  // of that member; 0 until it tells
}

func (a *archiver) leadership() (leadership, error) {
	out := output("timeout", "10", "patronictl", "-c", "/etc/patroni/config.yml", "list", "-f", "json")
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
			return leadership{answered: true, another: m.Member != a.Member, timeline: timeline}, nil
		}
	}
	return leadership{answered: members != nil}, nil
}

// refuseStray refuses a history while another member leads. Without an answer the last one counts: PostgreSQL tries
// again and again, and on a busy host one of the answers comes too late.
func (a *archiver) refuseStray(history string) error {
	refused := a.Locks + "-refused-" + path.Base(history)
	l, err := a.leadership()
	switch {
	case err != nil:
		return err
	case l.another:
		mark(refused)
		return errStray
	case l.answered:
		_ = os.Remove(refused)
	case exists(refused):
		return errStray
	}
	return nil
}

// refuseDiverged guards what Patroni archives before a former leader follows another. Only the timelines from which
// the leader comes may get there: it may have given another one the same number.
func (a *archiver) refuseDiverged(file string) error {
	leaders, err := a.leadersLineage()
	if err != nil {
		return err
	}
	diverged := func(name string) bool {
		timeline := timelineOf(name)
		return leaders != "" && !strings.HasPrefix(leaders, lineage("pg_wal/"+timeline+".history", int(hex(timeline))))
	}
	if diverged(path.Base(file)) {
		return errStray
	}
	if waits, _ := waiting(); slices.ContainsFunc(waits, diverged) {
		return os.Setenv(async, "n") // pgBackRest would archive all that waits
	}
	return nil
}

// lineage returns the timelines that a history names, each with its end, and then the history's own.
func lineage(history string, own int) string {
	text, _ := os.ReadFile(history) // the first timeline has none
	var lines strings.Builder
	for _, s := range switches(text) {
		lines.WriteString(s[0] + "\n")
	}
	return lines.String() + strconv.Itoa(own) + "\t"
}

// leadersLineage returns "" if no other member leads. It is asked for each segment, so an answer is kept for a minute.
func (a *archiver) leadersLineage() (string, error) {
	known := a.Locks + "-leads"
	if age(known) <= 60 {
		text, _ := os.ReadFile(known)
		return string(text), nil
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
	text := lineage(history, timeline)
	return text, os.WriteFile(known, []byte(text), 0o666)
}

// leadersTimeline fetches the history of that timeline. It returns 0 if no other member leads.
func (a *archiver) leadersTimeline(history string) (int, error) {
	timeline := 0
	for try := range 15 { // a new leader soon says its timeline, and archives the history
		if try > 0 {
			time.Sleep(a.Retry)
		}
		if len(a.answering(false)) == 0 {
			break
		}
		l, err := a.leadership()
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
	return 0, status(1)
}

func (a *archiver) fetchHistory(timeline int, to string) (found, failed bool) {
	if timeline <= 1 { // the first needs none
		return timeline == 1, false
	}
	for _, r := range a.answering(false) {
		code := a.archiveGet(r, true, fmt.Sprintf("%08X.history", timeline), to)
		found, failed = found || code == 0, failed || code != missing
	}
	return found, failed
}
