package service

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/quote"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/runner"
)

// Status reports the running version and the service's health.
func (s Service) Status(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	status, err := DownAs(ctx, o, s.Title, s.Unit.Name, s.Fault)
	if err != nil {
		return status, err
	}
	if len(status.Findings) > 0 {
		status.AddFindings(s.explainDown(ctx, o, status.Findings[0])...)
		return status, nil
	}
	unhealthy := s.describeRunning(ctx, o, &status)
	status.AddFindings(MissingFiles(ctx, o, s.Title, s.Files...)...)
	if s.Causes == nil {
		return status, s.Fault.Wrap(unhealthy)
	}
	causes, err := s.Causes(ctx, o, unhealthy)
	status.AddFindings(causes...)
	return status, s.Fault.Wrap(cmp.Or(unhealthy, err))
}

// explainDown returns why the service is not running, as far as that can be seen.
func (s Service) explainDown(ctx context.Context, o *runner.Observer, down runner.Finding) []runner.Finding {
	if down.Kind == runner.FaultNotInstalled {
		return nil
	}
	if missing := MissingFiles(ctx, o, s.Title, s.Files...); len(missing) > 0 {
		return missing
	}
	if present, _ := s.isPresent(ctx, o); !present { // data that cannot be read is as good as none
		down.Code, down.Kind = fault.DataMissing, runner.FaultCause
		return []runner.Finding{down.Cure(s.Title+" on "+o.Host.Name+" has no data",
			advice.Say("if its disk is missing, mount it; then, to add the member again, ").Run("site.yml"))}
	}
	if !s.Unit.NoBlock || s.Causes == nil || down.Settles == 0 {
		return nil
	}
	// Its start waits for other hosts. The error would only repeat that it is not up.
	causes, _ := s.Causes(ctx, o, &down.Problem)
	return causes
}

// MissingFiles reports the files of a service that do not exist. A service that still runs fails at its next start.
func MissingFiles(ctx context.Context, r modules.Reader, title string, paths ...string) []runner.Finding {
	var missing []string
	for _, path := range paths {
		if _, err := r.Lstat(ctx, path); errors.Is(err, fs.ErrNotExist) {
			missing = append(missing, path)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	f := runner.Finding{Code: fault.FileMissing, Object: title, Layer: runner.LayerMachine, Kind: runner.FaultNotInstalled}
	return []runner.Finding{f.Cure(title+" is missing "+strings.Join(missing, ", "), advice.Run("site.yml"))}
}

// describeRunning adds the facts and leftovers of a running service, and returns an error if it is unhealthy.
func (s Service) describeRunning(ctx context.Context, o *runner.Observer, status *runner.Status) (err error) {
	if s.Facts != nil {
		if status.Facts, err = s.Facts(ctx, o); err != nil {
			return err
		}
	}
	version, err := s.runningVersion(ctx, o)
	if err != nil {
		return err
	}
	status.Add(runner.FactVersion, apt.Upstream(version))
	due, err := s.restartDue(ctx, o)
	if err != nil {
		return err
	}
	status.Add(details.FactRestartDue, due)
	if err := s.addLeftovers(ctx, o, status); err != nil {
		return err
	}
	if s.Well == nil {
		return nil
	}
	return s.Well(ctx, o)
}

// addLeftovers reports what an interrupted run left behind: files that the service has not reloaded.
func (s Service) addLeftovers(ctx context.Context, o *runner.Observer, status *runner.Status) error {
	unread, _, err := s.Running().Stale(ctx, o)
	if err != nil {
		return err
	}
	if len(unread) > 0 {
		status.AddFindings(observe.DescribeUnread(s.Title, unread))
	}
	return nil
}

// Down returns a status with a fault if the service is not running, and an empty status otherwise.
func Down(ctx context.Context, o *runner.Observer, title, unit string) (status runner.Status, err error) {
	return DownAs(ctx, o, title, unit, runner.Finding{})
}

// DownAs is like Down. The fault gets Layer, Broken, Stops, Hinders and Harm from class.
func DownAs(
	ctx context.Context, o *runner.Observer, title, unit string, class runner.Finding,
) (status runner.Status, err error) {
	u, err := o.Unit(ctx, unit)
	if err != nil {
		return status, err
	}
	if u.ActiveState == "active" || u.ActiveState == "reloading" {
		return status, nil
	}
	status.Add("state", u.ActiveState)
	record.Add(&status, observed.DownUnit{Name: unit})
	f := runner.Finding{
		Code: fault.ServiceDown, Object: modules.UnitName(unit), Harm: class.Harm,
		Layer: class.Layer, Kind: runner.FaultDown, Broken: class.Broken, Stops: class.Stops, Hinders: class.Hinders,
	}
	what := title + " is " + u.ActiveState
	switch {
	case u.LoadState == "not-found":
		f = f.Cure(title+" is not installed", advice.Run("site.yml"))
		f.Code, f.Kind = fault.NotInstalled, runner.FaultNotInstalled
	case u.LoadState == "masked":
		f = f.Cure(what+", and "+unit+" is masked", advice.Say("to unmask and start it, ").Run("site.yml"))
	case isKilledByDrill(ctx, o, unit):
		f = f.With(what).Explain("A drill has killed it, and the host starts it again within minutes.")
	default:
		f = f.Cure(what, advice.Say("to start it, ").Run("site.yml"))
		if logged := quoteLastExit(ctx, o, u, unit); logged != "" {
			f = f.Cure(what, f.Advice().Say("; ").Add(journald.More(o.Host.Name, unit))).Explain("It logged: %s", logged)
		}
	}
	if u.Running() { // it is starting
		f.Settles = startTime
	}
	status.AddFindings(f)
	return status, nil
}

// startTime is how long a unit that is starting may take to become active.
const startTime = 10 * time.Second

func isKilledByDrill(ctx context.Context, r modules.Reader, unit string) bool {
	timer, err := r.Unit(ctx, timerOf(unit)+".timer")
	if err != nil {
		return false
	}
	return timer.Running()
}

// quoteLastExit returns what a unit logged before it failed, or "" if it has not failed.
func quoteLastExit(ctx context.Context, r modules.Reader, u *modules.Unit, unit string) string {
	if u.ActiveState == "inactive" {
		return ""
	}
	_, last := journald.Deaths(journald.Read(ctx, r, unit, u.Started.Add(-time.Minute)), modules.UnitName(unit))
	return strings.Join(journald.ExplainExit(last), "; ")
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
	return runner.Refusing("%s on %s was written by somebody else", path, o.Host.Name).
		Because("pgrun would replace the whole file").
		Next("if the file is no longer needed, run `mv %s %[1]s.before` on %s", quote.ShellIfNeeded(path), o.Host.Name).
		Next("then run pgrun again").
		Next("or choose another host")
}
