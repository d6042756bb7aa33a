package historyreport

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/logs/history"
	"github.com/pgrun/pgrun/runner"
)

func TestUnreadLogsAreNotEmpty(t *testing.T) {
	c := NewCollector(history.Period{}, time.Now)
	c.Event(runner.Event{Host: "db1", Action: history.Action, State: runner.Failed, Why: "permission denied"})
	r := c.Build("shop", []runner.Peer{{Name: "db1"}, {Name: "db2"}}, func(host string) bool { return host == "db1" })
	var text strings.Builder
	if err := WriteText(&text, io.Discard, []Report{r}, time.UTC); err != nil {
		t.Fatal(err)
	}
	if got := text.String(); !strings.HasPrefix(got, "shop: it is unknown what happened") ||
		!strings.Contains(got, "The logs of db2 were not asked for") {
		t.Error(got)
	}
}
