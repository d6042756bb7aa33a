// Package unitstatus reports a service that is down, or that lacks its files.
package unitstatus

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/drillkit"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/runner"
)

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
		Code: fault.ServiceDown, Object: linux.UnitName(unit), Harm: class.Harm,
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
	timer, err := r.Unit(ctx, drillkit.TimerOf(unit)+".timer")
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
	_, last := journald.Deaths(journald.Read(ctx, r, unit, u.Started.Add(-time.Minute)), linux.UnitName(unit))
	return strings.Join(journald.ExplainExit(last), "; ")
}
