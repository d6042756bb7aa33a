package history

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/host/readonly"
	"github.com/pgrun/pgrun/modules"
)

// journal answers journalctl with entries, the newest first.
type journal struct {
	modules.Reader
	lines []string
	argv  []string
}

func (j *journal) Query(_ context.Context, c modules.Command) (*modules.Result, error) {
	j.argv = c.Argv
	newest := slices.Clone(j.lines)
	slices.Reverse(newest)
	return &modules.Result{Stdout: []byte(strings.Join(newest, "\n"))}, readonly.CheckCommand(c)
}

func TestBootsKnowTheirShutdown(t *testing.T) {
	j := &journal{}
	for i, job := range []string{
		"start sysinit", "start multi-user", "stop multi-user", "stop sysinit", "start sysinit", // a reboot
		"start multi-user", "stop multi-user", "start multi-user", "start sysinit", // rescue.target, then a power cut
	} {
		kind, unit, _ := strings.Cut(job, " ")
		j.lines = append(j.lines, fmt.Sprintf(
			`{"__REALTIME_TIMESTAMP":"%d000000","JOB_TYPE":%q,"UNIT":"%s.target","MESSAGE":[27,65]}`, i+1, kind, unit))
	}
	boots, err := readBoots(t.Context(), j)
	if err != nil || len(boots) != 3 || !boots[0].IsFirst || boots[1].Shutdown.Time.Unix() != 3 ||
		boots[2].IsFirst || !boots[2].Shutdown.Time.IsZero() {
		t.Errorf("%+v, %v", boots, err)
	}
}

func TestRunIsReadAsItWasLogged(t *testing.T) {
	want := Run{ID: "1", Playbook: "a\nPRIORITY=0.yml", User: "ann@desk", Began: time.Unix(9, 0).UTC()}
	fields := strings.Split(strings.TrimSpace(string(want.LogCommand().Stdin)), "\n")
	if len(fields) != 4 {
		t.Fatalf("a name has added a field: %q", fields)
	}
	value, _ := json.Marshal(strings.TrimPrefix(fields[3], "PGRUN_RUN="))
	j := &journal{lines: []string{`{"PGRUN_RUN":` + string(value) + `}`, `{"PGRUN_RUN":"{"}`, `{"PGRUN_RUN":null}`, `{}`}}
	runs, err := readRuns(t.Context(), j, Period{})
	if err != nil || !slices.Equal(runs, []Run{want}) || !slices.Contains(j.argv, "_UID=0") {
		t.Errorf("%+v, %v, from %q", runs, err, j.argv)
	}
}

func TestPeriodReachesTheHost(t *testing.T) {
	since := time.Unix(1_800_000_000, 0)
	open, err := decodePeriod(Period{Since: since}.Encode(since), since)
	if err != nil || !open.Since.Equal(since.Add(-time.Minute)) || !open.Until.IsZero() {
		t.Errorf("%v, %v", open, err)
	}
	ahead := since.Add(9 * time.Hour)
	closed, err := decodePeriod(Period{Since: since, Until: since}.Encode(since), ahead)
	if err != nil || !closed.Includes(ahead) || closed.Includes(ahead.Add(time.Hour)) {
		t.Errorf("%v, %v", closed, err)
	}
	if _, err := decodePeriod("soon", since); err == nil {
		t.Error("a word was accepted")
	}
}
