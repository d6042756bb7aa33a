package preflight

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// byNeed is the UpgradeFreePercent that counts bytes instead.
const byNeed = -1

const unpackDir = "/usr"

// A margin is a tenth of a small file system.
const (
	maxMargin     = 1 << 30  // for logs, and for a new package such as a kernel
	maxDataMargin = 10 << 30 // for the WAL that a leader keeps while a replica restarts
)

// checkUpgradeSpace runs before apt fetches its lists, which fails obscurely on a full disk.
func (r *Role) checkUpgradeSpace(ctx context.Context, o *runner.Observer) (string, error) {
	if r.UpgradeFreePercent == byNeed {
		return "", requireSpace(ctx, o, packageSizes{})
	}
	disks, err := listFilesystems(ctx, o)
	if err != nil {
		return "", err
	}
	var wrong []string
	for _, f := range disks {
		if f.available*100 < f.size*int64(r.UpgradeFreePercent) {
			wrong = append(wrong, fmt.Sprintf("%s is %d %% free, less than preflight.upgrade_free_percent (%d)",
				f, f.available*100/max(f.size, 1), r.UpgradeFreePercent))
		}
	}
	return strings.Join(wrong, "; "), nil
}

func checkPackageSpace(ctx context.Context, o *runner.Observer) (string, error) {
	sizes, err := measureUpgrades(ctx, o)
	if err != nil {
		return "", err
	}
	return "", requireSpace(ctx, o, sizes)
}

func requireSpace(ctx context.Context, o *runner.Observer, packages packageSizes) error {
	disks, err := listFilesystems(ctx, o, unpackDir, bundle.AptCache)
	if err != nil {
		return err
	}
	return refuseShortDisks(o.View, disks, packages)
}

// packageSizes are bytes. dpkg unpacks a package beside its old files, so all of it needs room.
type packageSizes struct{ download, unpacked int64 }

func refuseShortDisks(v *runner.View, disks []filesystem, packages packageSizes) error {
	short := joinProblems(v, disks, func(f filesystem) string {
		need, margin := int64(0), min(f.size/10, maxMargin)
		if f.holds(unpackDir, disks) {
			need += packages.unpacked
		}
		if f.holds(bundle.AptCache, disks) {
			need += packages.download
		}
		if dependentAbilities(v, f, disks)&runner.Writes != 0 {
			margin = min(f.size/10, maxDataMargin)
		}
		if f.available >= need+margin {
			return ""
		}
		why := fmt.Sprintf("a margin of %d MiB", margin>>20)
		if need > 0 {
			why = fmt.Sprintf("%d MiB for new packages, and %s", need>>20, why)
		}
		return fmt.Sprintf("has %d MiB free, and an upgrade needs %s", f.available>>20, why)
	})
	if short == "" {
		return nil
	}
	return runner.Refusing("%s", short).
		Because("if the disks fill up while the hosts restart one by one, no replica is left to take over").
		Next("free some space, for example by removing downloaded packages with `sudo apt-get clean`").
		Next("or set preflight.upgrade_free_percent, which replaces this check")
}

// measureUpgrades returns the sizes of the newer versions of installed packages.
func measureUpgrades(ctx context.Context, r modules.Reader) (packageSizes, error) {
	query := modules.Command{Argv: []string{"apt-cache", "show"}, Env: []string{"LC_ALL=C"}}
	if c := bundle.From(ctx); c != nil {
		if c.Unwritten != nil { // in check mode, apt does not know a new bundle yet
			return packageSizes{}, nil
		}
		query.Env = append(query.Env, "APT_CONFIG="+bundle.HostConfig)
	}
	newer, err := listNewerVersions(ctx, r)
	if len(newer) == 0 {
		return packageSizes{}, err
	}
	query.Argv = append(query.Argv, newer...)
	result, err := r.Query(ctx, query)
	if err != nil {
		return packageSizes{}, fmt.Errorf("querying apt for the sizes of packages: %w", err)
	}
	return sumSizes(string(result.Stdout)), nil
}

// listNewerVersions returns NAME=VERSION for each installed package that can be upgraded.
func listNewerVersions(ctx context.Context, r modules.Reader) (newer []string, _ error) {
	installed, err := apt.InstalledPackages(ctx, r)
	maps.DeleteFunc(installed, func(key string, p apt.Package) bool { return key != p.Name || !p.Installed() })
	if len(installed) == 0 {
		return nil, err
	}
	offers, err := apt.Offers(ctx, r, slices.Sorted(maps.Keys(installed))...)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(offers)) {
		if offers[name].Upgradable() {
			newer = append(newer, name+"="+offers[name].Candidate)
		}
	}
	return newer, nil
}

func sumSizes(records string) (sum packageSizes) {
	for line := range strings.Lines(records) {
		field, value, _ := strings.Cut(strings.TrimRight(line, "\n"), ": ")
		n, _ := strconv.ParseInt(value, 10, 64) // other fields are no numbers
		switch field {
		case "Size":
			sum.download += n
		case "Installed-Size":
			sum.unpacked += n << 10
		}
	}
	return sum
}
