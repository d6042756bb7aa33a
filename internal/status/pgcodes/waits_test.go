package pgcodes

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// readWaitEvents returns the events by type. TestBrokenWaitsAndCures compares the file with a server's pg_wait_events.
func readWaitEvents(t *testing.T) map[string][]string {
	t.Helper()
	text, err := os.ReadFile("testdata/wait_events.txt")
	if err != nil {
		t.Fatal(err)
	}
	events := map[string][]string{}
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) > 0 && words[0] != "#" {
			events[words[0]] = append(events[words[0]], words[1:]...)
		}
	}
	return events
}

func TestTableHasEveryWaitEvent(t *testing.T) {
	for waitType, events := range readWaitEvents(t) {
		for _, event := range append(events, "OfAnExtension") {
			if w, isKnown := LookupWait(waitType, event); !isKnown || w.IsFault() && (w.Count < 1 || w.Lasts < LongWait) {
				t.Errorf("%s %s: known %t, %+v", waitType, event, isKnown, w)
			}
		}
	}
	if w, isKnown := LookupWait("Future", "Event"); isKnown || !w.IsFault() {
		t.Errorf("an unknown type: known %t, %+v", isKnown, w)
	}
}

func TestTableNamesOnlyWaitEventsThatExist(t *testing.T) {
	events := readWaitEvents(t)
	for _, row := range listWaits() {
		for prefix := range strings.FieldsSeq(row.events) {
			if !slices.ContainsFunc(events[row.waitType], waitRow{events: prefix}.hasEvent) {
				t.Errorf("no event of %s begins with %s", row.waitType, prefix)
			}
		}
	}
}

func TestThresholdsOfWaits(t *testing.T) {
	for _, c := range []struct {
		waitType, event string
		count           int
		longest         time.Duration
		want            bool
	}{
		{"Lock", "relation", 3, 5 * time.Second, true},
		{"Lock", "relation", 500, 4 * time.Second, false},
		{"Lock", "transactionid", 1, 29 * time.Second, false},
		{"Lock", "transactionid", 1, 30 * time.Second, true},
		{"Lock", "advisory", 9, time.Hour, false},
		{"Lock", "advisory", 10, time.Hour, true},
		{"Lock", "virtualxid", 50, time.Hour, false},
		{"IPC", "CheckpointDone", 1, time.Hour, false},
		{"IPC", "ProcSignalBarrier", 1, time.Hour, true},
		{"IO", "WALSync", 1, 5 * time.Second, true},
		{"IO", "CopyFromRead", 5, time.Hour, false},
		{"IPC", "RepackWorkerExport", 1, time.Hour, false},
		{"IPC", "WaitForWalReplay", 50, time.Minute, false},
		{"Buffer", "BufferCleanup", 1, 5 * time.Second, false},
		{"Buffer", "BufferExclusive", 1, 5 * time.Second, true},
		{"Extension", "Extension", 1, 10 * time.Minute, false},
		{"Timeout", "PgSleep", 50, time.Hour, false},
		{"", "", 50, time.Hour, false},
	} {
		if w, _ := LookupWait(c.waitType, c.event); w.IsReached(c.count, c.longest) != c.want {
			t.Errorf("%+v: %+v", c, w)
		}
	}
}
