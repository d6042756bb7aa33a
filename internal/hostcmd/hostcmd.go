// Package hostcmd holds the helper commands (pgrun __host NAME ARGS...) that services and timers run on a host between
// pgrun runs. Package roles/internal/program installs the binary on the host. The commands use os and os/exec, and
// compile on every controller platform.
//
// A helper command's name, arguments, exit codes and output must stay compatible across releases. Any role that needs
// the binary replaces it first, so units and settings written by an earlier release may call a newer binary. To change
// a command's behavior, add a new command.
package hostcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/internal/hostcmd/balancer"
	"github.com/pgrun/pgrun/internal/hostcmd/clonesource"
	"github.com/pgrun/pgrun/internal/hostcmd/etcdstop"
	"github.com/pgrun/pgrun/internal/hostcmd/failover"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/internal/hostcmd/inert"
	"github.com/pgrun/pgrun/internal/hostcmd/ldapwatch"
	"github.com/pgrun/pgrun/internal/hostcmd/logstream"
	"github.com/pgrun/pgrun/internal/hostcmd/memory"
	"github.com/pgrun/pgrun/internal/hostcmd/metrics"
	"github.com/pgrun/pgrun/internal/hostcmd/pooler"
	"github.com/pgrun/pgrun/internal/hostcmd/prefetch"
	"github.com/pgrun/pgrun/internal/hostcmd/region"
	"github.com/pgrun/pgrun/internal/hostcmd/replica"
	"github.com/pgrun/pgrun/internal/hostcmd/upgrade"
	"github.com/pgrun/pgrun/internal/hostcmd/upkeep"
	"github.com/pgrun/pgrun/internal/hostcmd/walscan"
)

// exitUnknown is the exit code for a call that this release does not understand. It equals the shell's "command not
// found" code, because PostgreSQL would treat a lower code from restore_command as the end of the archive.
const exitUnknown = 127

func allCommands() []helper.Command {
	return slices.Concat(archive.Commands(), backup.Commands(), balancer.Commands(), metrics.Commands(),
		upgrade.Commands(),
		failover.Commands(),
		region.Commands(), walscan.Commands(), clonesource.Commands(), ldapwatch.Commands(),
		[]helper.Command{inert.Make(), prefetch.Batch(), replica.CopyLeader(), logstream.Command(),
			memory.FitKernel(), memory.FitPatroni(), upkeep.Command(), etcdstop.Transfer(), etcdstop.CheckPlain(),
			importer.InspectCommand(), importer.WorkCommand(), importer.StatusCommand(),
			pooler.Reconnect(), pooler.Pause()})
}

// Main runs the helper command named by the first argument, and returns its exit code.
func Main(ctx context.Context, args []string, std helper.Stdio) int {
	return runCommand(ctx, allCommands(), args, std)
}

func runCommand(ctx context.Context, commands []helper.Command, args []string, std helper.Stdio) int {
	at := slices.IndexFunc(commands, func(v helper.Command) bool { return len(args) > 0 && v.Name == args[0] })
	if at < 0 {
		fmt.Fprintf(std.Err, "pgrun %s: no helper command %q: this host was configured by another release of pgrun; "+
			"run site.yml with the newest release\n", helper.Prefix, args[:min(1, len(args))])
		return exitUnknown
	}
	if v := commands[at]; len(args) <= v.Needs {
		fmt.Fprintf(std.Err, "pgrun %s %s: needs %d arguments\n", helper.Prefix, v.Name, v.Needs)
		return exitUnknown
	}
	code, err := commands[at].Run(ctx, args[1:], std)
	if err != nil {
		fmt.Fprintln(std.Err, err)
		return max(code, 1)
	}
	return code
}
