//go:build integration

package members

import (
	"cmp"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/manual"
)

// manualUser is an operator who follows the manual in one shell.
type manualUser struct {
	*harness.Cluster
	binDir  string   // a directory that contains pgrun
	workDir string   // the shell's directory, which is the lab's by default
	env     []string // the shell's variables, as the last command has left them
}

// followTask applies the diffs and runs the commands of a section. With -update it writes their output into the page.
func (d *manualUser) followTask(t *testing.T, task manual.Task) {
	t.Helper()
	for i, block := range manual.Blocks(task.Text) {
		switch {
		case block.IsDiff:
			d.applyDiff(t, block.Text)
		case harness.IsUpdatingManual():
			harness.Must(t, harness.Manual(t).Rewrite(task, i, d.captureConsole(t, block.Text)))
		default:
			d.runConsole(t, block.Text)
		}
	}
}

// applyDiff applies a diff block to the inventory.
func (d *manualUser) applyDiff(t *testing.T, diff string) {
	t.Helper()
	var before, after strings.Builder
	for line := range strings.Lines(d.Here(diff)) {
		if line[0] != '+' {
			before.WriteString(line[1:])
		}
		if line[0] != '-' {
			after.WriteString(line[1:])
		}
	}
	text := string(harness.ReadFile(t, d.Inventory()))
	if strings.Count(text, before.String()) != 1 {
		t.Fatalf("the inventory has these lines %d times:\n%s\n%s", strings.Count(text, before.String()), before.String(),
			text)
	}
	harness.WriteFile(t, d.Inventory(), strings.Replace(text, before.String(), after.String(), 1))
}

// runConsole runs each command of a console block, and compares its output with the lines below it.
func (d *manualUser) runConsole(t *testing.T, console string) (all string) {
	t.Helper()
	for _, command := range manual.Commands(console) {
		out := d.runCommand(t, command.Line)
		if err := manual.Compare(command.Shown, out); err != nil {
			t.Errorf("%s: %v", command.Line, err)
		}
		all += out
	}
	return all
}

// captureConsole runs each command of a console block, and returns the block with their output.
func (d *manualUser) captureConsole(t *testing.T, console string) (captured string) {
	t.Helper()
	for _, command := range manual.Commands(console) {
		out := d.runCommand(t, command.Line)
		if err := manual.Compare(command.Shown, out); err != nil {
			t.Logf("%s is captured afresh, because %v", command.Line, err)
		}
		captured += "$ " + command.Line + "\n" + manual.Refresh(command.Shown, out)
	}
	return captured
}

// runCommand returns the output of a shell command, without the lab's directory. The command must succeed.
func (d *manualUser) runCommand(t *testing.T, line string) string {
	t.Helper()
	if d.env == nil {
		d.env = append(os.Environ(), "NO_COLOR=1", "PATH="+d.binDir+":"+os.Getenv("PATH"))
	}
	c := exec.CommandContext(t.Context(), "sh", "-c",
		"set -a\n"+line+"\n"+`status=$?; printf '\0%s\0' "$PWD"; env -0; exit $status`)
	c.Dir, c.Env = cmp.Or(d.workDir, d.Dir), d.env
	all, err := c.CombinedOutput()
	parts := strings.Split(strings.TrimSuffix(string(all), "\x00"), "\x00")
	out := manual.HideMachine(parts[0], d.Dir)
	t.Logf("$ %s\n%s", line, out)
	switch code := c.ProcessState.ExitCode(); {
	case code == harness.ExitWouldChange && strings.Contains(line, "--check"):
		err = nil
	case code == harness.ExitRefused && line == "pgrun status" && strings.HasSuffix(t.Name(), "Break_something"):
		err = nil
	}
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	d.workDir, d.env = parts[1], parts[2:]
	return out
}
