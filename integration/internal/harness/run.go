//go:build integration || bench

package harness

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The documented exit codes.
const (
	ExitBadInput    = 4
	ExitLocked      = 5
	ExitRefused     = 6
	ExitUnreachable = 3
	ExitWouldChange = 7
)

// Event is a line of --output json.
type Event struct {
	Event, Host, Play, Role, Action, Step, State, Why string
	Code                                              string // of a fault
	MS                                                int64
	OK, Check                                         bool
	Figures                                           map[string]int64
	Fields                                            map[string]string
	Hosts                                             map[string]Tally
	Commands                                          []Command // of a fault's advice
}

// Command is an advised command. An empty Host is the controller.
type Command struct{ Command, Host string }

type Tally struct {
	Changed, Unchanged, Skipped, Failed int
	Unreachable                         bool
}

// Result is one finished run of pgrun.
type Result struct {
	Args           []string
	Code           int
	Stdout, Stderr string
	Took           time.Duration
	Events         []Event
	State          *os.ProcessState
}

// Process is a run of pgrun that has not finished.
type Process struct {
	Cmd            *exec.Cmd
	stdout, stderr bytes.Buffer
	begun          time.Time
}

func Binary(t *testing.T) string {
	t.Helper()
	path := os.Getenv("PGRUN")
	if path == "" {
		path = RepoPath(t, "bin", "pgrun")
	}
	path, err := filepath.Abs(path)
	if err == nil {
		_, err = os.Stat(path)
	}
	if err != nil {
		t.Fatalf("no binary to test: %v (make build)", err)
	}
	return path
}

func Start(ctx context.Context, t *testing.T, args ...string) *Process {
	t.Helper()
	return Prepare(ctx, t, args...).Start(t)
}

// Prepare sets up a run in an empty directory, so that the built-in playbooks are used.
func Prepare(ctx context.Context, t *testing.T, args ...string) *Process {
	t.Helper()
	p := &Process{Cmd: exec.CommandContext(ctx, Binary(t), args...)}
	p.Cmd.Dir = t.TempDir()
	p.Cmd.Env = append(os.Environ(), "NO_COLOR=1")
	p.Cmd.Stdout, p.Cmd.Stderr = &p.stdout, &p.stderr
	p.Cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	p.Cmd.WaitDelay = 5 * time.Second
	return p
}

func (p *Process) Start(t *testing.T) *Process {
	t.Helper()
	p.begun = time.Now()
	if err := p.Cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return p
}

func (p *Process) Wait(t *testing.T) Result {
	t.Helper()
	err := p.Cmd.Wait()
	if exit := (*exec.ExitError)(nil); err != nil && !errors.As(err, &exit) {
		t.Fatalf("%v: %v", p.Cmd.Args, err)
	}
	r := Result{Code: p.Cmd.ProcessState.ExitCode(), Stdout: p.stdout.String(), Stderr: p.stderr.String(),
		Took: time.Since(p.begun), State: p.Cmd.ProcessState, Args: p.Cmd.Args[1:]}
	for line := range strings.Lines(r.Stdout) {
		var e Event
		if json.Unmarshal([]byte(line), &e) == nil {
			r.Events = append(r.Events, e)
		}
	}
	return r
}

// Run runs pgrun and waits for it to exit, for at most ten minutes.
func Run(t *testing.T, args ...string) Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	return Start(ctx, t, args...).Wait(t)
}

// Want stops the test unless the run exited with code.
func (r Result) Want(t *testing.T, code int) Result {
	t.Helper()
	if r.Code != code {
		t.Fatalf("exit %d, want %d, after %s\n%s\n%s", r.Code, code, r.Took.Round(time.Second), Tail(r.failureOutput(), 6000),
			Tail(r.Stderr, 4000))
	}
	return r
}

// failureOutput returns the events of the failed steps, or all output if there are none. The tail of the output may
// show only later events of other hosts.
func (r Result) failureOutput() string {
	failed := ""
	for line := range strings.Lines(r.Stdout) {
		if strings.Contains(line, `"state":"failed"`) {
			failed += line
		}
	}
	return cmp.Or(failed, r.Stdout)
}

func Tail(text string, n int) string { return text[max(0, len(text)-n):] }

// Recap returns the last event of --output json, which must be the recap.
func (r Result) Recap(t *testing.T) Event {
	t.Helper()
	if n := len(r.Events); n > 0 && r.Events[n-1].Event == "recap" {
		return r.Events[n-1]
	}
	t.Fatalf("the last line is not a recap:\n%s", Tail(r.Stdout, 2000))
	return Event{}
}

// Changes returns the steps that changed something, as "host role: step".
func (r Result) Changes() (steps []string) {
	for _, e := range r.Events {
		if e.Event == "step" && e.State == "changed" {
			steps = append(steps, e.Host+" "+e.Role+": "+e.Step)
		}
	}
	return steps
}

// WantUnchanged fails the test if any step changed or failed, or if the recap does not have that number of hosts.
func (r Result) WantUnchanged(t *testing.T, hosts int) Result {
	t.Helper()
	recap := r.Want(t, 0).Recap(t)
	if len(recap.Hosts) != hosts || !recap.OK {
		t.Fatalf("recap of %d hosts, want %d: %+v", len(recap.Hosts), hosts, recap)
	}
	for host, n := range recap.Hosts {
		if n.Changed+n.Failed != 0 || n.Unreachable {
			t.Errorf("%s: %+v", host, n)
		}
	}
	if changes := r.Changes(); len(changes) > 0 {
		t.Errorf("changed:\n%s", strings.Join(changes, "\n"))
	}
	return r
}
