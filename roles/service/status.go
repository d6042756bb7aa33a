package service

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// collectStatus reports the running version and the service's health.
func (s Service) collectStatus(ctx context.Context, o *runner.Observer) (status runner.Status, err error) {
	if status, err = Down(ctx, o, s.Title, s.Unit.Name); err != nil || len(status.Faults) > 0 {
		return status, err
	}
	if s.Facts != nil {
		if status.Facts, err = s.Facts(ctx, o); err != nil {
			return status, err
		}
	}
	version, err := s.runningVersion(ctx, o)
	if err != nil {
		return status, err
	}
	status.Add(runner.FactVersion, apt.Upstream(version))
	due, err := s.restartDue(ctx, o)
	if err != nil {
		return status, err
	}
	status.Add("restart due", due)
	if status.Faults, err = s.leftoverFaults(ctx, o); err != nil || s.Well == nil {
		return status, err
	}
	return status, s.Well(ctx, o)
}

// leftoverFaults reports what an interrupted run left behind: files that the service has not reloaded, plus whatever
// the s.Left callback reports.
func (s Service) leftoverFaults(ctx context.Context, o *runner.Observer) ([]string, error) {
	var faults []string
	if unread, _, err := s.Running().Stale(ctx, o); err != nil {
		return nil, err
	} else if len(unread) > 0 {
		faults = append(faults, Unread(s.Title, unread))
	}
	if s.Left == nil {
		return faults, nil
	}
	more, err := s.Left(ctx, o)
	return append(faults, more...), err
}

// Unread returns the fault for a service whose files have changed since it read them.
func Unread(title string, files []string) string {
	return fmt.Sprintf("%s has not read %s since the last change: run site.yml", title, strings.Join(files, ", "))
}

// Down returns a status with a fault if the service is not running, and an empty status otherwise.
func Down(ctx context.Context, o *runner.Observer, title, unit string) (status runner.Status, err error) {
	u, err := o.Unit(ctx, unit)
	if err != nil || u.ActiveState == "active" || u.ActiveState == "reloading" {
		return status, err
	}
	status.Add("state", u.ActiveState)
	fault := fmt.Sprintf("%s is %s: look at `journalctl -u %s`, or run site.yml to start it", title, u.ActiveState, strings.TrimSuffix(unit, ".service"))
	if later, err := o.Unit(ctx, timerOf(unit)+".timer"); err == nil && later.Running() {
		fault = fmt.Sprintf("%s is %s: a drill has killed it, and the host starts it again within minutes", title, u.ActiveState)
	}
	if u.LoadState == "not-found" {
		fault = title + " is not installed: run site.yml"
	}
	status.Faults = append(status.Faults, fault)
	return status, nil
}

// RefuseForeign refuses to overwrite a configuration file that is neither pgrun's nor the package's default, since
// someone's service may depend on it. The argument ours is the content that pgrun writes; a file that starts with the
// same first line is pgrun's.
func RefuseForeign(ctx context.Context, o *runner.Observer, name, path, ours string) error {
	text, err := o.ReadFile(ctx, path, modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	mark, _, _ := strings.Cut(ours, "\n")
	if strings.HasPrefix(string(text), mark+"\n") {
		return nil
	}
	pristine, err := apt.Pristine(ctx, o, name, path)
	if err != nil || pristine {
		return err
	}
	return runner.Refusing("%s on %s was written by somebody else, and pgrun would replace all of it", path, o.Host.Name).
		Next("if the file is no longer needed, move it away (mv %s %s.before) and run again", path, path).
		Next("or choose another host")
}
