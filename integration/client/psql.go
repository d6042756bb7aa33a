package client

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"
)

// psqlInterval is the time between two rows written with psql. Each row costs a process and a login.
const psqlInterval = 250 * time.Millisecond

// NewPsqlWriter is like NewWriter, but writes each row with a new psql process on the machine, using the printed
// command. The endpoint is used only to create and verify the table.
func NewPsqlWriter(ctx context.Context, e Endpoint, table string, m Machine, p Printed) (*Writer, error) {
	w, err := NewWriter(ctx, e, table)
	if err != nil {
		return nil, err
	}
	w.psql = &psqlLoop{machine: m, line: p.Psql}
	return w, nil
}

// psqlLoop is a shell that starts psql for each statement on its input. Running docker exec per statement would be too
// slow.
type psqlLoop struct {
	machine Machine
	line    string
	cmd     *exec.Cmd
	input   io.WriteCloser
	answers *bufio.Reader
}

func (l *psqlLoop) start(ctx context.Context, timeout time.Duration) error {
	script := fmt.Sprintf(`while read -r statement; do
  output=$(timeout %.0f %s -XAtqwc "$statement" 2>&1 </dev/null); echo $? $(echo "$output" | tr -d '*?[')
done`, timeout.Seconds(), l.line)
	cmd := exec.CommandContext(ctx, "docker", l.machine.shellArgs(script)...)
	input, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	l.cmd, l.input, l.answers = cmd, input, bufio.NewReader(output)
	return nil
}

// exec runs a single-line statement. The shell exits when the context of the first call ends.
func (l *psqlLoop) exec(ctx context.Context, statement string, timeout time.Duration) error {
	if l.cmd == nil {
		if err := l.start(ctx, timeout); err != nil {
			return err
		}
	}
	if _, err := io.WriteString(l.input, statement+"\n"); err != nil {
		return err
	}
	answer, err := l.answers.ReadString('\n')
	if err != nil {
		return fmt.Errorf("the shell that starts psql has ended: %w", err)
	}
	if code, _, _ := strings.Cut(strings.TrimSpace(answer), " "); code != "0" {
		return errors.New("psql: exit " + strings.TrimSpace(answer))
	}
	return nil
}

func (l *psqlLoop) stop() {
	if l.cmd != nil {
		_ = l.input.Close() // ends the loop
		_ = l.cmd.Wait()    // the context has killed docker
		l.cmd = nil
	}
}
