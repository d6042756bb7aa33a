// Package hostcmd holds the programs that services and timers run on a host
// between two runs: pgrun __host NAME ARGS... Package roles/internal/program
// puts the binary there. Verbs use os and os/exec, and compile on every
// platform of the controller.
//
// The name of a verb, its arguments, its exit codes and its output are a stored
// format. Units and settings that an earlier release wrote call the binary of a
// later one, since the binary is replaced first, and by any role that needs it.
// So a verb keeps accepting what it once did: for something else, add a verb.
package hostcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/internal/hostcmd/backup"
	"github.com/pgrun/pgrun/internal/hostcmd/balancer"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/hostcmd/metrics"
	"github.com/pgrun/pgrun/internal/hostcmd/region"
	"github.com/pgrun/pgrun/internal/hostcmd/upgrade"
	"github.com/pgrun/pgrun/internal/hostcmd/walscan"
)

// unknown is the exit code for a call that this release does not understand. It is the shell's
// for a missing program: PostgreSQL takes a lower one from restore_command for the end of the archive.
const unknown = 127

func table() []helper.Command {
	return slices.Concat(archive.Verbs(), backup.Verbs(), balancer.Verbs(), metrics.Verbs(), upgrade.Verbs(),
		region.Verbs(), walscan.Verbs())
}

// Main runs the verb that args begin with and returns its exit code.
func Main(ctx context.Context, args []string, std helper.Stdio) int {
	return run(ctx, table(), args, std)
}

func run(ctx context.Context, verbs []helper.Command, args []string, std helper.Stdio) int {
	at := slices.IndexFunc(verbs, func(v helper.Command) bool { return len(args) > 0 && v.Name == args[0] })
	if at < 0 {
		fmt.Fprintf(std.Err, "pgrun %s: no verb %q: another release of pgrun has set up the caller: "+
			"run site.yml with the newest release\n", helper.Prefix, args[:min(1, len(args))])
		return unknown
	}
	if v := verbs[at]; len(args) <= v.Needs {
		fmt.Fprintf(std.Err, "pgrun %s %s: needs %d arguments\n", helper.Prefix, v.Name, v.Needs)
		return unknown
	}
	code, err := verbs[at].Run(ctx, args[1:], std)
	if err != nil {
		fmt.Fprintln(std.Err, err)
		return max(code, 1)
	}
	return code
}
