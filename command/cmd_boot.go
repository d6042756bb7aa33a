package command

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/command/internal/archive"
	"github.com/pgrun/pgrun/roles/preflight"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/report"
)

const (
	buildUnit    = "pgrun-build.service"
	convergeUnit = "pgrun-converge.timer"

	// A run that waits does not see EC2's newer answers. So it ends soon, and the next one begins.
	bootPatience, convergePatience = 10 * time.Minute, 3 * time.Minute
	askAgain                       = 5 * time.Second
)

const bootHelp = `The units of pgrun user-data run this, as root. boot waits until EC2 lists the
expected instances, and runs site.yml --local. converge runs it again if the
instances or the inventory have changed, the last run failed, or an hour has
passed.

      --updates URL        s3://BUCKET/KEY of a newer inventory
      --root FOLDER        find /etc/pgrun, /run and /var/log below this folder`

// bootVerbs are the verbs by which an instance configures itself.
func (p *program) bootVerbs() []*cli.Command {
	verb := func(name string, attempt func(*cli.Context, *instance) error) *cli.Command {
		return &cli.Command{
			Name: name, Hidden: true, Usage: "Configures the instance that it runs on",
			UsageText: "pgrun " + name + " [flags]", Description: bootHelp,
			Flags:  []cli.Flag{&cli.StringFlag{Name: "updates"}, &cli.StringFlag{Name: "root"}},
			Action: func(c *cli.Context) error { return p.logged(c, name, attempt) },
		}
	}
	return []*cli.Command{verb(runner.EventBoot, boot), verb(runner.EventConverge, converge)}
}

// errNothingDue ends an attempt that is not worth a line.
var errNothingDue = errors.New("nothing is due")

// logged makes an attempt, and ends the log with its outcome, whatever it has failed at.
func (p *program) logged(c *cli.Context, event string, attempt func(*cli.Context, *instance) error) error {
	root := c.String("root")
	log, err := report.Log(root + "/var/log/pgrun.json")
	if err != nil {
		return usageError{err}
	}
	i := &instance{
		program: p, log: log, updates: c.String("updates"),
		folder: archive.Folder(root + "/etc/pgrun"), record: root + "/run/pgrun/converged",
	}
	err = attempt(c, i)
	failed := root + preflight.FailedAttempt
	if errors.Is(err, errNothingDue) {
		if _, err := os.Stat(failed); err != nil { // else the log would end with a failure that has passed
			return log.Close()
		}
		err = nil
	}
	outcome := runner.Event{Event: event, Host: i.name, OK: new(err == nil)}
	if err != nil {
		outcome.Why = i.cause(err)
		_ = mark(failed, outcome.Why) // the attempt's own error matters more
	} else {
		_ = os.Remove(failed) // there may be none
	}
	log.Event(outcome)
	return errors.Join(err, log.Close())
}

// boot does not go on without the newest inventory: that of its user data may be years old.
func boot(c *cli.Context, i *instance) error {
	for end := time.Now().Add(bootPatience); ; time.Sleep(askAgain) {
		if err := i.update(c.Context, func(*archive.Archive) error { return nil }); err != nil {
			return err
		}
		seen, err := i.look(c.Context)
		if err != nil {
			return err
		}
		if seen.missing == "" {
			if err := i.run(c.Context, seen, bootPatience); err != nil {
				return err
			}
			return handOver()
		}
		if time.Now().After(end) {
			return fmt.Errorf("after %s %s", bootPatience, seen.missing)
		}
		i.note("waiting: " + seen.missing)
	}
}

// handOver starts the timer, if the user data has one, and ends the attempts at boot.
func handOver() error {
	steps := [][]string{{"enable", "--now", convergeUnit}, {"disable", buildUnit}}
	if _, err := os.Stat("/etc/systemd/system/" + convergeUnit); err != nil {
		steps = steps[1:]
	}
	for _, step := range steps {
		if out, err := exec.Command("systemctl", step...).CombinedOutput(); err != nil {
			return fmt.Errorf("systemctl %s %s: %w: %s", step[0], step[len(step)-1], err, out)
		}
	}
	return nil
}

// converge goes on with the inventory that it has while S3 is out of reach or has a wrong one: a new peer may be
// waiting.
func converge(c *cli.Context, i *instance) error {
	i.stale = i.update(c.Context, func(a *archive.Archive) error { return i.judge(c.Context, a) })
	seen, err := i.look(c.Context)
	switch {
	case err != nil:
	case seen.missing != "":
		err = errors.New("nothing is changed while " + seen.missing)
	case i.due(seen):
		err = i.rerun(c.Context, seen)
	case i.stale == nil:
		err = errNothingDue
	}
	return errors.Join(i.stale, err)
}
