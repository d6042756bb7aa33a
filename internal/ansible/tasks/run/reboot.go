package run

import (
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"slices"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/modules"
)

const (
	defaultRebootTimeout = 600 * time.Second
	// workerLock is free once the worker has ended, and so has sent its checkpoint.
	workerLock = "/run/pgrun/lock"
)

// checkpoint lets a new worker continue the play at a reboot task. As an error, it leaves the blocks and includes
// around that task.
type checkpoint struct {
	Task     int
	Position []int
	Includes [][]includedBody // what is left of each enclosing include, the outermost first
	HostVars *yaml.Node

	Began   time.Time
	Timeout time.Duration
	bootID  string

	State    tasks.State
	Progress progress
	Hidden   []string
}

func (*checkpoint) Error() string { return "the host reboots" }

// isWithin reports whether the reboot task is at the location, or nested in it.
func (c *checkpoint) isWithin(at location) bool {
	return len(at.position) <= len(c.Position) && slices.Equal(at.position, c.Position[:len(at.position)])
}

// suspend completes a checkpoint for the controller, which only hands it back.
func (p *play) suspend(c *checkpoint) *tasks.Rebooting {
	c.State, c.Progress = p.state, p.progress
	kept := value.List(p.state.Set.Node, c.HostVars)
	for _, b := range slices.Concat(c.Includes...) {
		kept.Content = append(kept.Content, b.Item)
	}
	value.Walk(kept, func(n *yaml.Node) {
		if p.Engine.Masked(n.Value) != n.Value {
			c.Hidden = lists.AppendNew(c.Hidden, n.Value)
		}
	})
	var encoded bytes.Buffer
	_ = gob.NewEncoder(&encoded).Encode(c) // the next worker would fail to decode it
	return &tasks.Rebooting{Task: c.Task, Timeout: c.Timeout, BootID: c.bootID, Checkpoint: encoded.Bytes()}
}

func (p *play) restoreCheckpoint() error {
	if p.Resume == nil {
		return nil
	}
	p.resuming = &checkpoint{}
	if err := gob.NewDecoder(bytes.NewReader(p.Resume)).Decode(p.resuming); err != nil {
		return fmt.Errorf("the play cannot continue after the reboot: %w", err)
	}
	p.state, p.progress = p.resuming.State, p.resuming.Progress
	p.Engine.Mask.Add(p.resuming.Hidden...)
	return nil
}

// resumeIncludeOrMeta evaluates nothing again, since the included tasks may have changed the variables.
func (s *step) resumeIncludeOrMeta(ctx context.Context) error {
	s.result = newResult(false)
	if s.task.Module == tasks.Meta {
		return s.runMeta(ctx)
	}
	included := s.resuming.Includes[0]
	s.resuming.Includes = s.resuming.Includes[1:]
	return s.runIncluded(ctx, included)
}

// runReboot returns a *checkpoint as its error. The worker that resumes the play runs it again for the result.
func (s *step) runReboot(ctx context.Context, scope *variables.Scope, delegate string) (tasks.Outcome, error) {
	resumed := s.resuming
	s.resuming = nil
	args, err := tasks.Decode[*tasks.RebootArgs](s.catalog, s.task, scope)
	if err != nil {
		return tasks.Outcome{}, err
	}
	call, err := s.newCall(ctx, scope)
	if err != nil {
		return tasks.Outcome{}, err
	}
	switch {
	case s.Local:
		return failedOutcome("reboot would end the run, since this host is the controller"), nil
	case cmp.Or(delegate, s.Host) != s.Host:
		return failedOutcome("pgrun's reboot cannot be delegated: give " + delegate + " a play of its own"), nil
	case s.at.failing:
		return failedOutcome("pgrun does not reboot a host that has failed: mend that failure, and run again"), nil
	case call.Check:
		return rebootedOutcome(0), nil
	case resumed != nil:
		return s.finishReboot(ctx, call, args, resumed)
	}
	return tasks.Outcome{}, s.beginReboot(ctx, call, args)
}

func (s *step) beginReboot(ctx context.Context, call *module.Call, args *tasks.RebootArgs) error {
	if call.User.UID != 0 {
		return errors.New("only root can reboot: set become: true on the task")
	}
	id, err := procfs.ReadBootID(ctx, s.Engine.Host)
	if err != nil {
		return err
	}
	// Ansible passes the delay to shutdown, which counts whole minutes.
	if err := modules.Pause(ctx, time.Duration(args.PreDelay/60)*time.Minute); err != nil {
		return err
	}
	command := []string{"systemctl", "reboot", "--message=" + cmp.Or(args.Msg, "reboot by pgrun")}
	if args.Command != "" {
		command = []string{"sh", "-c", args.Command}
	}
	if _, err := s.Engine.Host.Exec(ctx, modules.Command{Argv: append([]string{
		"systemd-run", "--quiet", "--collect", "--description=reboot for pgrun", "--service-type=exec", "flock", workerLock,
	}, command...)}); err != nil {
		return err
	}
	return &checkpoint{
		Task: s.task.ID, Position: s.at.position, HostVars: s.hostVars, bootID: id, Began: time.Now(),
		Timeout: cmp.Or(time.Duration(args.Timeout)*time.Second, defaultRebootTimeout),
	}
}

// Bounded: by the task's reboot_timeout.
func (s *step) finishReboot(
	ctx context.Context, call *module.Call, args *tasks.RebootArgs, c *checkpoint,
) (tasks.Outcome, error) {
	s.began = c.Began
	if err := modules.Pause(ctx, time.Until(c.Began.Add(time.Duration(args.PostDelay)*time.Second))); err != nil {
		return tasks.Outcome{}, err
	}
	for deadline := time.Now().Add(c.Timeout); args.TestCommand != ""; {
		_, err := call.Host.Exec(ctx, modules.Command{Argv: []string{"sh", "-c", args.TestCommand}, Env: call.Env})
		if err == nil {
			break
		}
		if time.Now().After(deadline) {
			return errorOutcome(fmt.Errorf("the host has rebooted, but test_command fails after %s: %w", c.Timeout, err)), nil
		}
		if err := modules.Pause(ctx, time.Second); err != nil {
			return tasks.Outcome{}, err
		}
	}
	s.gatherLeaderFact(ctx)
	return rebootedOutcome(time.Since(c.Began)), nil
}

func rebootedOutcome(took time.Duration) tasks.Outcome {
	result := value.Set(value.Set(newResult(false), "changed", value.Bool(true)), "rebooted", value.Bool(true))
	return tasks.Outcome{Result: value.Exact{Node: value.Set(result, "elapsed", value.Int(int(took.Seconds())))}}
}
