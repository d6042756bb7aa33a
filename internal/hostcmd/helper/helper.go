// Package helper is what a verb of package verbs is made of. It imports nothing
// of pgrun's, so that both the verbs and the roles that call them can use it.
package helper

import (
	"context"
	"io"
	"os"
)

// Prefix is the first argument that makes the binary run a verb.
const Prefix = "__host"

// Command is a small program within pgrun's binary.
type Command struct {
	Name string
	// Needs is how many arguments it needs at least. With fewer, Run is not called.
	Needs int
	// Run gets the arguments after the name and returns the exit code. An error is
	// printed as a line on standard error, and turns the code 0 into 1. Signals have
	// their default effect unless Run asks for them.
	Run func(ctx context.Context, args []string, std Stdio) (int, error)
}

// Stdio is the standard streams of a verb.
type Stdio struct {
	In       io.Reader
	Out, Err io.Writer
}

// Replace writes a file by way of a temporary one, so that readers see the whole of it or nothing.
// It does not sync: it is for what need not outlast a crash.
func Replace(path, temporary, text string) error {
	if err := os.WriteFile(temporary, []byte(text), 0o666); err != nil {
		return err
	}
	return os.Rename(temporary, path)
}
