package preflight

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/details"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/runner"
)

const logDir = "/var/log"

// machineStatus reports what keeps any service from running: disks, taken ports, and pgrun's own program.
func (r *Role) machineStatus(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	cause := runner.Finding{Layer: runner.LayerMachine, Kind: runner.FaultCause, Certain: true}
	disks, diskErr := r.findDiskFaults(ctx, o, cause)
	status.AddFindings(disks...)
	taken, portErr := checkPorts(ctx, o)
	if taken != "" {
		status.AddFindings(cause.With(taken + ": stop that process, then run site.yml"))
	}
	unusable, programErr := program.Faults(ctx, o)
	status.AddFindings(cause.Each(unusable)...)
	return status, errors.Join(diskErr, portErr, programErr)
}

func (r *Role) findDiskFaults(ctx context.Context, o *runner.Observer, cause runner.Finding) ([]runner.Finding, error) {
	readOnly := readMounts(ctx, o)
	var more []string
	if _, mounted := readOnly[logDir]; mounted {
		more = []string{logDir}
	}
	disks, err := listFilesystems(ctx, o, more...)
	var findings []runner.Finding
	for _, disk := range disks {
		f, what := cause, fmt.Sprintf("%s on %s %s", disk, o.Host.Name, r.nearlyFull(disk))
		switch {
		case readOnly[disk.mount]:
			findings = append(findings, cause.With(fmt.Sprintf("%s on %s is mounted read-only, as after a disk error: see "+
				"`sudo dmesg` there; once the disk is sound, remount it for writing, then run site.yml", disk, o.Host.Name)))
			continue
		case r.checkFull(disk) != "":
		case o.HasMonitor() || r.nearlyFull(disk) == "": // an alert covers nearly full disks
			continue
		default:
			f = runner.Finding{Kind: runner.FaultCause}
		}
		findings = append(findings, f.With(fullDiskRefusal(o.View, what).Next("then run site.yml").Error()))
	}
	return findings, err
}

// readMounts returns, for each mount point, whether it is read-only.
func readMounts(ctx context.Context, o *runner.Observer) map[string]bool {
	text, _ := o.ReadFile(ctx, "/proc/self/mounts", 16<<20) // df still reports the space
	readOnly := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 3 {
			readOnly[fields[1]] = slices.Contains(strings.Split(fields[3], ","), "ro")
		}
	}
	return readOnly
}

// describeDisks reports the size of each file system that the services use.
func describeDisks(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	disks, err := listFilesystems(ctx, o, logDir)
	var list []details.Detail
	for _, disk := range disks {
		list = append(list, details.Detail{Kind: details.Disk, Name: disk.mount, Size: disk.size, Free: disk.available})
	}
	return details.Report(list...), err
}
