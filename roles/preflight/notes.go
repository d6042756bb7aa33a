package preflight

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// noteMachine has no faults: a clock is unsynchronized after each boot, and a kernel is old until the planned reboot.
func noteMachine(ctx context.Context, o *runner.Observer) (status runner.Status) {
	if o.Facts.Container { // both belong to its host
		return status
	}
	if isClockUnsynchronized(ctx, o) {
		status.Notes = append(status.Notes, runner.Note{Subject: "clock",
			Text: advice.Say("no time server sets the clock of " + o.Host.Name +
				": see timedatectl there, and os.time_servers")})
	}
	if newest := findNewestKernel(ctx, o); newest != o.Facts.Kernel {
		status.Notes = append(status.Notes, runner.Note{Subject: "kernel",
			Text: advice.Say(o.Host.Name + " runs the kernel " + o.Facts.Kernel + ", although it has " + newest)})
	}
	return status
}

func isClockUnsynchronized(ctx context.Context, r modules.Reader) bool {
	show := []string{"timedatectl", "show", "--property=NTPSynchronized", "--value"}
	result, err := r.Query(ctx, modules.Command{Argv: show})
	if err != nil { // a host without D-Bus cannot tell
		return false
	}
	return strings.TrimSpace(string(result.Stdout)) == "no"
}

func findNewestKernel(ctx context.Context, o *runner.Observer) string {
	newest := o.Facts.Kernel
	names, _ := o.ReadDir(ctx, "/boot") // some hypervisors bring the kernel
	for _, name := range names {
		if release, is := strings.CutPrefix(name, "vmlinuz-"); is &&
			versions.Older(parseKernel(newest), parseKernel(release)) {
			newest = release
		}
	}
	return newest
}

// parseKernel returns "6.1.0.18" for "6.1.0-18-amd64".
func parseKernel(release string) string {
	numbers := strings.TrimSuffix(release, strings.TrimLeft(release, "0123456789.-"))
	return strings.TrimRight(strings.ReplaceAll(numbers, "-", "."), ".")
}
