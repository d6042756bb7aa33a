// Package timezones gives PostgreSQL the old names of time zones, such as Asia/Calcutta. Debian 13 and Ubuntu 24.04
// keep them in a package of their own. Without it a client that sends such a name at login, as JDBC may, is rejected.
package timezones

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// Package has the old names. A new host gets it with PostgreSQL, as an optional package.
const Package = "tzdata-legacy"

const (
	zoneDir = "/usr/share/zoneinfo"
	// downloadTimeout limits what the attempt costs each run on a host that reaches no mirror.
	downloadTimeout = time.Minute
)

// Ensure installs [Package] if the host lacks the old names. If apt cannot get it, Ensure only warns: the cluster
// works for all other clients. PostgreSQL needs no restart.
func Ensure(ctx context.Context, t *runner.Target) error {
	// Bounded: it downloads one package.
	name, err := findMissingZone(ctx, t)
	if err != nil || name == "" {
		return err
	}
	var unavailable error
	fetch := modules.Change{
		Label:   modules.VerbWait.Of("for the download of " + Package),
		Summary: "the time zone " + name + " is missing", Waits: true,
	}
	fetch.Apply = func(ctx context.Context, h modules.Host) error {
		unavailable = download(ctx, h)
		return ctx.Err()
	}
	if err := t.Ensure(ctx, modules.Always("download of "+Package, fetch)); err != nil {
		return err
	}
	if unavailable != nil {
		t.SkipQuietly(ctx, "packages "+Package, unavailable.Error())
		t.Warn("PostgreSQL rejects old names of time zones, such as %s, because apt cannot get %s. Add that package to "+
			"a source that the host reaches, and run site.yml again", name, Package)
		return nil
	}
	candidates, err := apt.Candidates(ctx, t, Package)
	if err != nil {
		return err
	}
	if candidates[Package] == "" { // check mode has tried no download
		t.SkipQuietly(ctx, "packages "+Package, "not in apt's package lists")
		return nil
	}
	return t.Ensure(ctx, apt.Packages{Names: []string{Package}})
}

// findMissingZone returns an old name that the host lacks, or "". Releases differ in which names they have moved.
func findMissingZone(ctx context.Context, r modules.Reader) (string, error) {
	dir, err := modules.Lookup(ctx, r, zoneDir)
	if err != nil || dir == nil { // check mode on a new host
		return "", err
	}
	for _, name := range []string{"Asia/Calcutta", "Europe/Kiev", "US/Eastern"} {
		zone, err := modules.Lookup(ctx, r, zoneDir+"/"+name)
		if err != nil || zone == nil {
			return name, err
		}
	}
	return "", nil
}

func download(ctx context.Context, h modules.Host) error {
	ctx, cancel := context.WithTimeout(ctx, downloadTimeout)
	defer cancel()
	change, err := apt.Packages{Names: []string{Package}, Fetch: true}.Check(ctx, h)
	if err != nil || change == nil {
		return err
	}
	return change.Apply(ctx, h)
}
