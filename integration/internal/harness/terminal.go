//go:build integration || bench

package harness

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
)

// RunOnTerminal runs pgrun on a pseudo-terminal, and types a name. The test fails unless pgrun asks for it. The
// result's Stdout is all that the terminal has shown.
func RunOnTerminal(t *testing.T, name string, args ...string) Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	p := Prepare(ctx, t, args...)
	p.Cmd.Stdout, p.Cmd.Stderr, p.begun = nil, nil, time.Now()
	p.Cmd.SysProcAttr = nil // a session of its own replaces the process group
	terminal, err := pty.Start(p.Cmd)
	Must(t, err)
	defer terminal.Close()
	_, err = io.WriteString(terminal, name+"\n") // the terminal keeps the line until pgrun reads it
	Must(t, err)
	_, _ = io.Copy(&p.stdout, terminal) // it ends with EIO when pgrun exits
	r := p.Wait(t)
	if !strings.Contains(r.Stdout, "To continue, type the name") {
		t.Fatalf("%s did not ask for consent, and exited with %d:\n%s", args[0], r.Code, Tail(r.Stdout, 6000))
	}
	return r
}
