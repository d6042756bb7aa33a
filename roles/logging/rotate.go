package logging

import (
	"context"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/aptrepo"
	"github.com/pgrun/pgrun/roles/internal/tools"
	"github.com/pgrun/pgrun/runner"
)

const (
	logrotate   = tools.Logrotate
	rotateTimer = tools.LogrotateTimer
)

// isOffline reports whether packages come from a directory, which may have been filled without logrotate.
func isOffline(v *runner.View) bool { return runner.Section[*aptrepo.Role](v).Source == aptrepo.Folder }

// ensureRotation installs logrotate and runs its timer, unless an administrator has masked that. Other packages bring
// rules for logrotate but at most recommend it, and cloud images lack it.
func ensureRotation(ctx context.Context, t *runner.Target) error {
	timer, err := t.Unit(ctx, rotateTimer)
	if err != nil {
		return err
	}
	if timer.LoadState == "masked" {
		t.SkipQuietly(ctx, "rotation of logs", rotateTimer+" is masked")
		return nil
	}
	if timer.LoadState != "loaded" && isOffline(t.View) {
		version, err := aptrepo.Offered(ctx, t.Observer, logrotate)
		if err != nil {
			return err
		}
		if version == "" {
			t.Warn("logs in /var/log are not rotated: add the package logrotate to the directory of apt_repo.path")
			return nil
		}
	}
	return t.Ensure(ctx, apt.Packages{Names: []string{logrotate}}, modules.Service{Name: rotateTimer})
}

// BundleNeeds returns the packages that a bundle must have for the role.
func (r *Role) BundleNeeds(*runner.View) modules.PackageNeeds {
	needs := modules.PackageNeeds{Required: []string{logrotate}}
	if r.Forward != "" {
		needs.Required = append(needs.Required, rsyslogPackages()...)
	}
	return needs
}
