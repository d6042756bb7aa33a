// Package helper defines the types of the helper commands in package hostcmd. It imports nothing from pgrun, so that
// both the commands and the roles that call them can use it.
package helper

import (
	"context"
	"io"
)

// Prefix is the first argument that makes the binary run a helper command.
const Prefix = "__host"

// Ready begins the first line that an end of a tunnel prints; its greeting follows. Any other line is an error.
const Ready = "ready:"

// Command is a small program within pgrun's binary.
type Command struct {
	Name string
	// Needs is the minimum number of arguments. With fewer, Run is not called.
	Needs int
	// Run gets the arguments after the name and returns the exit code. If it returns an error, the error is printed on
	// standard error, and an exit code of 0 becomes 1. Signals have their default effect unless Run handles them.
	Run func(ctx context.Context, args []string, std Stdio) (int, error)
}

// Stdio holds the standard streams of a helper command.
type Stdio struct {
	In       io.Reader
	Out, Err io.Writer
}
