// Package docker runs the docker CLI, because its messages are familiar.
package docker

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"
)

// Command runs one docker command and returns what it printed.
func Command(ctx context.Context, args ...string) (string, error) {
	return Run(ctx, nil, "docker", args...)
}

// Run runs any command. Its error includes the end of the command's output.
func Run(ctx context.Context, stdin io.Reader, name string, args ...string) (string, error) {
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, &stdout, &stderr
	cmd.WaitDelay = 5 * time.Second
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err,
			LastLines(stderr.String()+stdout.String()))
	}
	return stdout.String(), nil
}

// LastLines returns the end of a long output, which is where the cause of a failure is.
func LastLines(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(lines[max(0, len(lines)-20):], "\n")
}
