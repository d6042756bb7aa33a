package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/host/mounts"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/resize"
	"github.com/pgrun/pgrun/runner"
)

const logDir = "/var/log"

// machineStatus reports what keeps any service from running: disks, taken ports, and pgrun's own program.
func (r *Role) machineStatus(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	status, diskErr := r.readDiskStatus(ctx, o)
	taken, portErr := checkPorts(ctx, o)
	if taken != "" {
		status.AddFindings(machineFault(fault.PortInUse).Cure(taken, advice.Say(
			"choose another port or host in the inventory, or free the port if nobody uses that process; then ").
			Run("site.yml")))
	}
	unusable, programErr := program.Faults(ctx, o)
	status.AddFindings(unusable...)
	resize.AddStatus(ctx, o, &status)
	status.Add(details.FactSystem, strings.TrimSpace(o.Facts.OS+" "+cmp.Or(o.Facts.Version, o.Facts.Codename)))
	return status, errors.Join(diskErr, portErr, programErr)
}

// machineFault classifies what keeps services from running until an operator acts.
func machineFault(code fault.Code) runner.Finding {
	return runner.Finding{Code: code, Layer: runner.LayerMachine, Kind: runner.FaultCause, Certain: true}
}

// refuseUnfit answers queries.Fitness.
func (r *Role) refuseUnfit(ctx context.Context, o *runner.Observer) error {
	status, err := r.readDiskStatus(ctx, o)
	for _, f := range status.Findings {
		if (f.Stops|f.Hinders)&runner.Failover != 0 {
			return f.Refuse()
		}
	}
	return err
}

// filling is the threshold of the alert DiskFilling.
const filling = 0.8

func (r *Role) readDiskStatus(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	table, _ := mounts.Read(ctx, o) // df still reports the space
	var more []string
	if table.Has(logDir) {
		more = []string{logDir}
	}
	disks, err := listFilesystems(ctx, o, more...)
	for _, disk := range disks {
		f, what := machineFault(fault.DiskFull), fmt.Sprintf("%s on %s %s", disk, o.Host.Name, r.nearlyFull(disk))
		f.Object = disk.mount
		switch {
		case table[disk.mount].IsReadOnly:
			f.Code, f.Stops = fault.DiskReadOnly, dependentAbilities(o.View, disk, disks)
			f.Harm = describeLoss(f.Stops)
			status.AddFindings(explainReadOnly(ctx, o, f, disk))
			continue
		case r.checkFull(disk) != "":
			if disk.available == 0 || disk.noInodes {
				f.Hinders = dependentAbilities(o.View, disk, disks)
				f.Harm = describeLoss(f.Hinders)
			}
		case o.HasMonitor() || disk.checkShare(filling) == "": // an alert covers nearly full disks
			continue
		case r.nearlyFull(disk) == "":
			text := fmt.Sprintf("%s on %s %s", disk, o.Host.Name, disk.checkShare(filling))
			status.Notes = append(status.Notes, runner.Note{Subject: "disk", Text: advice.Say(text)})
			continue
		default:
			f = runner.Finding{Code: fault.DiskNearlyFull, Object: disk.mount, Kind: runner.FaultCause}
		}
		usage := disk.explainUsage(ctx, o)
		if f.Query = usage.Query; f.Code == fault.DiskFull { // services may have stopped
			usage.Cure = usage.Cure.Say("; then ").Run("site.yml")
		}
		status.AddFindings(f.Cure(what, usage.Cure).Explain("%s.", usage.What))
	}
	return status, err
}

// describeLoss returns the harm of a disk that cannot be written, given what depends on the disk.
func describeLoss(lost runner.Ability) string {
	switch {
	case lost&runner.Writes != 0:
		return "PostgreSQL cannot store changes"
	case lost != 0:
		return "new WAL and backups cannot be stored"
	}
	return ""
}

// dependentAbilities returns what needs to write to a disk: the server's data, or a backup host's repository.
func dependentAbilities(v *runner.View, disk filesystem, disks []filesystem) (needs runner.Ability) {
	isOnDisk := func(dir string) bool { return disk.holds(dir, disks) }
	for _, c := range v.Host.Claims {
		switch {
		case !slices.ContainsFunc(c.Folders, isOnDisk):
		case c.Role == "postgres":
			needs |= runner.Writes | runner.Failover
		case c.Role == "pgbackrest" && v.Host.In(runner.Backups):
			needs |= runner.Restore
		}
	}
	return needs
}

// diskError matches what the kernel logs before it makes a file system read-only.
var diskError = regexp.MustCompile(
	`I/O error|-fs error|(?i:remounting filesystem read-only)|XFS .*(Corruption|Shutting)`)

func explainReadOnly(ctx context.Context, o *runner.Observer, f runner.Finding, disk filesystem) runner.Finding {
	what := fmt.Sprintf("%s on %s is mounted read-only", disk, o.Host.Name)
	logged := "The kernel has logged no disk error."
	if lines := journald.Matching(journald.ReadKernel(ctx, o), diskError, 2); len(lines) > 0 {
		logged = "The kernel logged: " + journald.Clean(strings.Join(lines, "; "))
	}
	return f.Cure(what, advice.Say("repair the disk, and mount it again for writing; then ").Run("site.yml")).
		Explain("%s", logged)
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
