//go:build linux

package local

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
)

// Job implements modules.Host. The error of a failed job includes the unit's last lines from journald.
func (h *Host) Job(ctx context.Context, unit, verb string) error {
	if err := checkContext(ctx); err != nil {
		return err
	}
	unit = linux.UnitName(unit)
	conn, err := h.bus.open()
	if err != nil {
		return err
	}
	switch verb {
	case "daemon-reload":
		unit = ""
		err = conn.ReloadContext(ctx)
	case "enable", "disable", "mask", "unmask":
		err = setFile(ctx, conn, unit, verb)
	default:
		return h.runJob(ctx, conn, unit, verb)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", strings.TrimSpace("systemctl "+verb+" "+unit), err)
	}
	return nil
}

// setFile enables, disables, masks or unmasks a unit, and makes systemd read the
// change.
func setFile(ctx context.Context, conn *dbus.Conn, unit, verb string) error {
	var err error
	units := []string{unit}
	switch verb {
	case "enable":
		_, _, err = conn.EnableUnitFilesContext(ctx, units, false, false)
	case "disable":
		_, err = conn.DisableUnitFilesContext(ctx, units, false)
	case "mask":
		_, err = conn.MaskUnitFilesContext(ctx, units, false, false)
	case "unmask":
		_, err = conn.UnmaskUnitFilesContext(ctx, units, false)
	}
	if err != nil {
		return err
	}
	return conn.ReloadContext(ctx)
}

func (h *Host) runJob(ctx context.Context, conn *dbus.Conn, unit, verb string) error {
	name, unblocked := strings.CutSuffix(verb, "-no-block")
	begin := map[string]func(context.Context, string, string, chan<- string) (int, error){
		"start": conn.StartUnitContext, "stop": conn.StopUnitContext,
		"restart": conn.RestartUnitContext, "reload": conn.ReloadUnitContext,
	}[name]
	if begin == nil {
		return fmt.Errorf("unknown systemd job type %q", verb)
	}
	if name == "start" || name == "restart" {
		// Reset the start rate limit, or systemd may refuse to start a unit that failed repeatedly. The error for a unit that
		// has not failed is harmless.
		_ = conn.ResetFailedUnitContext(ctx, unit)
	}
	var done chan string
	if !unblocked {
		done = make(chan string, 1)
	}
	started := time.Now()
	if _, err := begin(ctx, unit, "replace", done); err != nil {
		return h.jobError(ctx, unit, name, err.Error(), started)
	}
	if unblocked {
		return nil
	}
	result, err := h.awaitJob(ctx, conn, unit, name, done)
	switch {
	case result == "done":
		return nil
	case err == nil:
		return h.jobError(ctx, unit, name, result, started)
	case !errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("systemctl %s %s: %w", name, unit, err)
	}
	return h.jobError(ctx, unit, name, fmt.Sprintf("still running after %s", time.Since(started).Round(time.Second)),
		started)
}

// jobError returns an error like systemctl's, including the unit's log messages.
func (h *Host) jobError(ctx context.Context, unit, verb, result string, since time.Time) error {
	asking, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	output := "the job's result is: " + result
	journal, err := h.Exec(asking, modules.Command{Argv: []string{
		"journalctl", "--no-pager", "--quiet", "--output=short-iso", "--lines=20", "--unit=" + unit,
		fmt.Sprintf("--since=@%d", since.Unix()), // rounded down, so that no message is missing
	}})
	if err == nil && len(journal.Stdout) > 0 {
		output += "\n" + string(journal.Stdout)
	}
	failed := &modules.ExitError{Argv: []string{"systemctl", verb, unit}, Code: 1, Stderr: quote.LastLines(output, 21)}
	return modules.Hint(failed, "pgrun knows no fix for this; `systemctl status %s` on the host shows more", unit)
}
