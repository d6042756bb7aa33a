package pgbouncer

import (
	"context"
	"strconv"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/status/audit"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

const (
	advisoriesCheck = "pgbouncer-advisories"
	advisories      = "CVE-2026-107349, CVE-2026-107350, CVE-2026-19888 and CVE-2026-6668"
	fixedVersions   = "1.26.1, or Debian's 1.24.1-1+deb13u3"
)

var trixieUpdate = regexp.MustCompile(`^1\.24\.1-1\+deb13u(\d+)`)

// hasAdvisories reports whether a version of the package lacks the fixes.
func hasAdvisories(version string) bool {
	if found := trixieUpdate.FindStringSubmatch(version); found != nil {
		update, _ := strconv.Atoi(found[1]) // only digits match
		return update < 3
	}
	return versions.Older(version, "1.26.1")
}

func upgradeAdvice() advice.Text {
	return advice.Format("when the package source has %s, run %s", fixedVersions, versions.UpgradeCommand(Name))
}

// noteAdvisories is no fault, since a system may have no package with the fixes.
func noteAdvisories(ctx context.Context, r modules.Reader) []runner.Note {
	version, err := apt.InstalledVersion(ctx, r, Name)
	if err != nil || !hasAdvisories(version) { // the service's status reports the error
		return nil
	}
	return []runner.Note{{Subject: "security", Text: advice.Format("whoever reaches the port of PgBouncer %s can stop "+
		"all its clients (%s): %s", version, advisories, upgradeAdvice())}}
}

func auditAdvisories(ctx context.Context, r modules.Reader) audit.Result {
	version, err := apt.InstalledVersion(ctx, r, Name)
	if err != nil {
		return audit.Failed(advisoriesCheck, err)
	}
	if !hasAdvisories(version) {
		return audit.Judge(advisoriesCheck, true, "PgBouncer %s", version)
	}
	result := audit.Judge(advisoriesCheck, false, "PgBouncer %s has %s", version, advisories)
	result.Fix.Advice = upgradeAdvice().String()
	return result
}
