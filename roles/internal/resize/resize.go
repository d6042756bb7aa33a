// Package resize prepares a database host for a boot with less memory. Two drop-ins record the size that the host was
// configured for, as the last argument of a helper command of package memory.
package resize

import (
	"context"
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/hostcmd/memory"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/runner"
)

const (
	// PatroniDropIn is the drop-in of Patroni's unit. Its change needs no restart.
	PatroniDropIn = "/etc/systemd/system/patroni.service.d/pgrun_memory.conf"
	kernelDropIn  = "/etc/systemd/system/systemd-sysctl.service.d/pgrun_memory.conf"
	// overrideFile sorts last, and systemd-sysctl writes only the last value of a key.
	overrideFile = "/run/sysctl.d/zz-pgrun-memory.conf"

	header = "# Written by pgrun: lowers the memory settings if the host has less than this many MB.\n[Service]\n"
)

// MeasureMemory returns the bytes from which PostgreSQL's settings are derived.
func MeasureMemory(ctx context.Context, o *runner.Observer) int64 {
	read := func(name string) ([]byte, error) { return o.ReadFile(ctx, name, 0) }
	if o.Facts.Container && !memory.HasLimit(o.Facts.Memory, read) {
		return min(o.Facts.Memory, memory.ContainerShare)
	}
	return o.Facts.Memory
}

// ReadConfigured returns the bytes that a drop-in has recorded, or 0.
func ReadConfigured(ctx context.Context, r modules.Reader, dropIn string) int64 {
	data, _ := r.ReadFile(ctx, dropIn, 0) // releases before 0.7.0 wrote none
	text := strings.TrimSpace(string(data))
	megabytes, _ := strconv.ParseInt(text[strings.LastIndexByte(text, ' ')+1:], 10, 32)
	return megabytes << 20
}

// EnsureKernelDropIn must follow the steps that size the kernel's settings.
func EnsureKernelDropIn(ctx context.Context, t *runner.Target) error {
	const remove = "=-/bin/rm -f " + overrideFile + "\n"
	text := header + "ExecStartPost" + remove + "ExecStopPost" + remove + renderCall(memory.FitKernel(), overrideFile)
	return t.Ensure(ctx, modules.Directory{Path: path.Dir(kernelDropIn), Attributes: modules.Root(0o755)},
		WithDaemonReload(newDropIn(ctx, t.Observer, kernelDropIn, text)))
}

// NewPatroniDropIn returns the step that must follow the one that writes Patroni's configuration.
func NewPatroniDropIn(ctx context.Context, o *runner.Observer, config string) modules.File {
	return newDropIn(ctx, o, PatroniDropIn, header+renderCall(memory.FitPatroni(), config))
}

// renderCall returns a line with which the unit starts even if the command is missing, fails or hangs.
func renderCall(command helper.Command, file string) string {
	return "ExecStartPre=-+/usr/bin/timeout --signal=KILL 45 " + program.Line(command, file)
}

func newDropIn(ctx context.Context, o *runner.Observer, name, text string) modules.File {
	size := MeasureMemory(ctx, o)
	if former := ReadConfigured(ctx, o, name); max(former-size, size-former) < size/50 {
		size = former // each kernel reports a slightly different size
	}
	return modules.File{Path: name, Content: fmt.Sprintf("%s %d\n", text, size>>20), Attributes: modules.Root(0o644)}
}

// AddStatus reports a database host whose memory has changed since site.yml last ran.
func AddStatus(ctx context.Context, o *runner.Observer, status *runner.Status) {
	configured := ReadConfigured(ctx, o, PatroniDropIn)
	what := fmt.Sprintf("%s has %d MB of memory, but PostgreSQL was configured for %d MB",
		o.Host.Name, o.Facts.Memory>>20, configured>>20)
	switch {
	case memory.IsSmaller(o.Facts.Memory, configured):
		f := runner.Finding{Code: fault.MemoryReduced, Layer: runner.LayerMachine, Kind: runner.FaultCause}
		status.AddFindings(f.Cure(what, advice.Say("lower any memory settings in the inventory, then ").Run("site.yml")).
			Explain("Until then, Patroni starts with lower memory settings, and the host boots without huge pages."))
	case configured > 0 && memory.IsSmaller(configured, MeasureMemory(ctx, o)):
		status.Notes = append(status.Notes, runner.Note{Subject: "memory", Text: advice.Say(what + "; site.yml resizes it")})
	}
}
