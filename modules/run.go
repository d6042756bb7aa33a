package modules

import (
	"cmp"
	"context"
	"strings"
	"time"
)

// DefaultDeadline is the deadline of a command that sets none.
const DefaultDeadline = 60 * time.Second

// Run is a command that runs when Needed returns a reason. Without Needed it runs
// every time.
type Run struct {
	Name    string // "" is the command itself
	Command Command
	Needed  func(ctx context.Context, r Reader) (why string, err error)
	Label   Label // what the command does
}

func (m Run) String() string { return cmp.Or(m.Name, "run "+strings.Join(m.Command.Argv, " ")) }

// Check returns a change that runs the command. If m.Needed is set, it decides whether the command must run.
func (m Run) Check(ctx context.Context, r Reader) (*Change, error) {
	why := "run every time"
	if m.Needed != nil {
		var err error
		if why, err = m.Needed(ctx, r); err != nil || why == "" {
			return nil, err
		}
	}
	deadline := cmp.Or(m.Command.Deadline, DefaultDeadline)
	return &Change{
		Summary:  why,
		Label:    m.Label,
		Deadline: deadline + 10*time.Second, // let the command time out first: its error message is better
		Apply: func(ctx context.Context, h Host) error {
			_, err := h.Exec(ctx, m.Command)
			return err
		},
	}, nil
}
