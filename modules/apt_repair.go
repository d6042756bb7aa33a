package modules

import (
	"context"
	"fmt"
	"maps"
	"slices"
)

// repairDpkg finishes the work of an interrupted dpkg. Packages that it was
// unpacking are installed again first: apt believes that they are installed, and
// dpkg refuses to configure them.
func repairDpkg(ctx context.Context, h Host) error {
	journal, err := dpkgJournal(ctx, h)
	if err != nil {
		return err
	}
	packages, err := InstalledPackages(ctx, h)
	if err != nil {
		return err
	}
	broken := len(journal) > 0
	var damaged []string
	for _, key := range slices.Sorted(maps.Keys(packages)) {
		p := packages[key]
		broken = broken || p.Interrupted()
		if p.Damaged && key == p.Name+":"+p.Arch {
			damaged = append(damaged, key)
		}
	}
	if !broken {
		return nil
	}
	// These may be packages of any service, so none may start.
	err = withoutStarts(ctx, h, nil, func() error {
		if err := installAgain(ctx, h, damaged, len(journal) > 0); err != nil {
			return err
		}
		return aptRun(ctx, h, []string{"dpkg", "--force-confdef", "--force-confold", "--configure", "-a"})
	})
	if err != nil {
		return fmt.Errorf("finishing an interrupted dpkg: %w", err)
	}
	return nil
}

func installAgain(ctx context.Context, h Host, damaged []string, journal bool) error {
	if len(damaged) == 0 {
		return nil
	}
	if journal {
		// apt refuses to work while there is a journal. dpkg takes it up whenever it writes
		// its status, and this does nothing else.
		if err := aptRun(ctx, h, []string{"dpkg", "--set-selections"}); err != nil {
			return err
		}
	}
	again := append(aptInstall(lockWait), "--reinstall", "--allow-change-held-packages", "--")
	return aptRun(ctx, h, append(again, damaged...))
}
