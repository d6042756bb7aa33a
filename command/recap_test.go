package command

import (
	"bufio"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

func TestEveryStreamEndsWithOneRecap(t *testing.T) {
	h := newHosts(t, settledRegistry(), 1)
	h.writeFile("site.yml", "- {hosts: all, roles: [cluster, settled]}\n")
	for line, want := range map[string]int{"site.yml": 0, "status": 0, "site.yml -l h9": 4, "status -l h9": 4} {
		cmd := exec.CommandContext(t.Context(), "pgrun-settled", strings.Fields(line+" -i inventory.yml --output json")...)
		cmd.Dir = h.dir
		out, _ := cmd.Output()
		checkRecap(t, string(out), cmd.ProcessState.ExitCode(), want)
	}
}

func TestInterruptedStatusHasARecap(t *testing.T) {
	h := newHosts(t, settledRegistry(), 1)
	cmd := exec.CommandContext(t.Context(), "pgrun-settled", "status", "--watch", "-i", "inventory.yml", "--output=json")
	cmd.Dir = h.dir
	stdout, err := cmd.StdoutPipe()
	if err != nil || cmd.Start() != nil {
		t.Fatal("pgrun does not start: ", err)
	}
	var out string
	for lines := bufio.NewScanner(stdout); lines.Scan(); out += lines.Text() + "\n" {
		if out == "" {
			_ = cmd.Process.Signal(os.Interrupt)
		}
	}
	_ = cmd.Wait()
	checkRecap(t, out, cmd.ProcessState.ExitCode(), 130)
}

func checkRecap(t *testing.T, out string, code, want int) {
	t.Helper()
	var last struct {
		Event    string
		OK       bool
		ExitCode *int `json:"exit_code"`
	}
	lines := strings.Split(strings.TrimSpace(out), "\n")
	err := json.Unmarshal([]byte(lines[len(lines)-1]), &last)
	if err != nil || code != want || last.Event != runner.EventRecap || last.OK != (want == 0) || last.ExitCode == nil ||
		*last.ExitCode != want || strings.Count(out, `"event":"recap"`) != 1 {
		t.Errorf("exit code %d, want %d and one recap: %v\n%s", code, want, err, out)
	}
}

// measured is a role whose status has values.
type measured struct{ settled }

func (*measured) Actions() []runner.Action {
	show := func(context.Context, *runner.Observer) (status runner.Status, _ error) {
		status.Add("Last state", "a\x1b[2Jb")
		status.AddValues("lag", "0.0 MB", runner.Values{
			Figures: map[string]int64{"lag_bytes": 0}, Lists: map[string][]string{"servers": nil},
			Fields: map[string]string{"label": "20270101F", "unknown": "", "Bad Name": "x"},
		})
		return status, nil
	}
	return append(consentActions(), runner.Action{Name: runner.ActionStatus, Show: show})
}

func TestFactsHaveValues(t *testing.T) {
	registry := settledRegistry()
	registry[1].New = func() runner.Role { return &measured{} }
	h := newHosts(t, registry, 1)
	cmd := exec.CommandContext(t.Context(), "pgrun-settled", "status", "-i", "inventory.yml", "--output=json")
	cmd.Dir = h.dir
	out, _ := cmd.CombinedOutput()
	for _, want := range []string{
		`"fields":{"last_state":"ab"}`, `"figures":{"lag_bytes":0},"fields":{"label":"20270101F"},"lists":{"servers":[]}`,
	} {
		if !strings.Contains(string(out), want) {
			t.Errorf("want %s:\n%s", want, out)
		}
	}
}
