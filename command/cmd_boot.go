package command

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/command/internal/archive"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/roles/preflight"
	"github.com/pgrun/pgrun/runner"
)

const (
	buildUnit    = "pgrun-build.service"
	convergeUnit = "pgrun-converge.timer"

	// A run does not see changes in EC2 while it waits. These timeouts are short, so that the next run soon starts with a
	// fresh list of instances.
	bootTimeout, convergeTimeout = 10 * time.Minute, 3 * time.Minute
	pollInterval                 = 5 * time.Second
)

const bootHelp = `The systemd units from pgrun user-data run this as root. "boot" waits until EC2
lists the expected instances, and runs site.yml --local. "converge" runs the
playbook again if the instances or the inventory have changed, the last run
failed, or an hour has passed. It also logs the faults of status --local.

      --updates URL        s3://BUCKET/KEY of a newer inventory
      --root DIR           find /etc/pgrun, /run and /var/log below DIR`

// bootCommands returns the subcommands that an instance uses to configure itself.
func (p *program) bootCommands() []*cli.Command {
	newCommand := func(name string, attempt func(*cli.Context, *instance) error) *cli.Command {
		return &cli.Command{
			Name: name, Hidden: true, Usage: "Configures the local instance",
			UsageText: "pgrun " + name + " [flags]", Description: bootHelp,
			Flags:  []cli.Flag{&cli.StringFlag{Name: "updates"}, &cli.StringFlag{Name: "root"}},
			Action: func(c *cli.Context) error { return p.runLogged(c, name, attempt) },
		}
	}
	return []*cli.Command{newCommand(platform.EventBoot, bootInstance),
		newCommand(platform.EventConverge, convergeInstance)}
}

// errNothingDue means that no run was needed, so there is nothing to log.
var errNothingDue = errors.New("nothing is due")

// runLogged runs attempt and always writes its outcome as the last entry of the log.
func (p *program) runLogged(c *cli.Context, event string, attempt func(*cli.Context, *instance) error) error {
	root := c.String("root")
	log, err := report.Log(root + "/var/log/pgrun.json")
	if err != nil {
		return usageError{err}
	}
	i := &instance{
		program: p, log: log, updates: c.String("updates"),
		dir: archive.Folder(root + "/etc/pgrun"), record: root + "/run/pgrun/converged",
	}
	err = attempt(c, i)
	failed := root + preflight.FailedAttempt
	if errors.Is(err, errNothingDue) {
		if !osfile.Exists(failed) { // if the last attempt failed, continue and log the recovery
			return log.Close()
		}
		err = nil
	}
	outcome := runner.Event{Event: event, Host: i.name, OK: new(err == nil)}
	if err != nil {
		outcome.Why = i.failureReason(err)
		_ = writeMarker(failed, outcome.Why) // the attempt's error is more important
	} else {
		_ = os.Remove(failed) // the file may not exist
	}
	log.Event(outcome)
	return errors.Join(err, log.Close())
}

// bootInstance configures this EC2 instance at boot, using the latest inventory.
func bootInstance(c *cli.Context, i *instance) error {
	// A failed download is fatal here, because the fallback, the inventory in the user data, may be years old.
	for end := time.Now().Add(bootTimeout); ; time.Sleep(pollInterval) {
		if err := i.fetchUpdateAtBoot(c.Context); err != nil {
			return err
		}
		snap, err := i.takeSnapshot(c.Context)
		if err != nil {
			return err
		}
		if snap.missing == "" {
			if err := i.runSite(c.Context, snap, bootTimeout); err != nil {
				return err
			}
			return switchToTimer()
		}
		if time.Now().After(end) {
			return fmt.Errorf("timed out after %s: %s", bootTimeout, snap.missing)
		}
		i.logProgress("waiting: " + snap.missing)
	}
}

// switchToTimer disables the systemd unit that runs `pgrun boot`. It starts the timer for `pgrun converge`, if that
// timer is installed.
func switchToTimer() error {
	steps := [][]string{{"enable", "--now", convergeUnit}, {"disable", buildUnit}}
	if !osfile.Exists("/etc/systemd/system/" + convergeUnit) {
		steps = steps[1:]
	}
	for _, step := range steps {
		if out, err := exec.Command("systemctl", step...).CombinedOutput(); err != nil {
			return fmt.Errorf("systemctl %s %s: %w: %s", step[0], step[len(step)-1], err, out)
		}
	}
	return nil
}

// convergeInstance runs site.yml on this instance if a run is due.
func convergeInstance(c *cli.Context, i *instance) error {
	// If the update from S3 fails, go on with the current inventory: a new instance may be waiting for this run.
	i.stale = i.fetchUpdate(c.Context, func(a *archive.Archive) error { return i.validateArchive(c.Context, a) })
	snap, loadErr := i.takeSnapshot(c.Context)
	var err error
	switch {
	case loadErr != nil:
		err = loadErr
	case snap.missing != "":
		err = errors.New("nothing is changed while " + snap.missing)
	case i.isRunDue(snap):
		err = i.runFromTimer(c.Context, snap)
	case i.stale == nil:
		err = errNothingDue
	}
	// This follows the run, which may repair a fault. After a signal, the process must exit soon.
	if !errors.Is(err, exitCode(report.ExitInterrupted)) {
		i.logHealth(c.Context, snap, loadErr)
	}
	return errors.Join(i.stale, err)
}
