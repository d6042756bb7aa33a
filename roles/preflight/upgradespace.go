package preflight

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// byNeed is the UpgradeFreePercent that counts bytes instead.
const byNeed = -1

// A margin is a tenth of a small file system.
const (
	maxMargin     = 1 << 30  // for logs, and for a new package such as a kernel
	maxDataMargin = 10 << 30 // for the WAL that a leader keeps while a replica restarts
)

// checkUpgradeSpace runs before apt fetches its lists, which fails obscurely on a full disk.
func (r *Role) checkUpgradeSpace(ctx context.Context, o *runner.Observer) (string, error) {
	disks, err := listFilesystems(ctx, o)
	if err != nil {
		return "", err
	}
	if r.UpgradeFreePercent == byNeed {
		return "", refuseShortDisks(o.View, disks, 0)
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
	size, err := sumUpgradableSizes(ctx, o)
	if err != nil {
		return "", err
	}
	disks, err := listFilesystems(ctx, o)
	if err != nil {
		return "", err
	}
	return "", refuseShortDisks(o.View, disks, size)
}

// refuseShortDisks counts the packages once on /, where dpkg unpacks them beside the old files, and half on /var, where
// apt keeps them compressed.
func refuseShortDisks(v *runner.View, disks []filesystem, packages int64) error {
	hasOwnVar := slices.ContainsFunc(disks, func(f filesystem) bool { return f.dir == "/var" })
	short := joinProblems(v, disks, func(f filesystem) string {
		need, margin := int64(0), min(f.size/10, maxMargin)
		if f.dir == "/" {
			need = packages
		}
		if f.dir == "/var" || f.dir == "/" && !hasOwnVar {
			need += packages / 2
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
		Next("free some space: `sudo apt-get clean` removes downloaded packages").
		Next("or set preflight.upgrade_free_percent, which replaces this check")
}

var installedSize = regexp.MustCompile(`(?m)^Package: (\S+)\n(?:.+\n)*?Installed-Size: (\d+)$`)

// sumUpgradableSizes returns the bytes of the installed packages that have a newer version, which is about as large.
func sumUpgradableSizes(ctx context.Context, r modules.Reader) (sum int64, _ error) {
	status, err := r.ReadFile(ctx, "/var/lib/dpkg/status", 4*modules.MaxFile)
	if err != nil {
		return 0, err
	}
	sizes := map[string]int64{}
	for _, found := range installedSize.FindAllStringSubmatch(string(status), -1) {
		kib, _ := strconv.ParseInt(found[2], 10, 64) // it consists of digits
		sizes[found[1]] += kib << 10
	}
	if len(sizes) == 0 {
		return 0, nil // without names, apt-cache would list its sources
	}
	offers, err := apt.Offers(ctx, r, slices.Sorted(maps.Keys(sizes))...)
	for name, offer := range offers {
		if offer.Upgradable() {
			sum += sizes[name]
		}
	}
	return sum, err
}
