package watch

import (
	"fmt"
	"path"
	"strings"

	"github.com/pgrun/pgrun/internal/hostcmd/failover"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
)

// Without pgrun's binary each hook lets Patroni go on, as it would by itself. status reports a missing binary.

// AddProof extends Patroni's pre_promote command, which must have the form sh -c '...', with the proof. The proof
// replaces the shell, since Patroni cancels a promotion by a signal to that process only.
func AddProof(prePromote string) string {
	return fmt.Sprintf("%s && { test -x %s || exit 0; exec %s; }'", strings.TrimSuffix(prePromote, "'"), program.Path,
		program.Line(failover.Prove()))
}

// wrapperRoot has a directory for each major version, so that the rollback of an upgrade finds its own.
const wrapperRoot = "/usr/libexec/pgrun/patroni"

// ListWrappers returns Patroni's bin_name, which has it call pg_ctl and pg_rewind through pgrun's guards.
func ListWrappers(major int) map[string]string {
	directory := fmt.Sprintf("%s/%d/", wrapperRoot, major)
	return map[string]string{"pg_ctl": directory + "pg_ctl", "pg_rewind": directory + "pg_rewind"}
}

// EnsureWrappers returns the steps that write the programs of ListWrappers. bin has PostgreSQL's own.
func EnsureWrappers(bin string, major int) []modules.Module {
	const header = "#!/bin/sh\n# Written by pgrun: a change made here is lost at its next run.\n"
	paths := ListWrappers(major)
	return []modules.Module{
		modules.Directory{Path: wrapperRoot, Attributes: modules.Root(0o755)},
		modules.Directory{Path: path.Dir(paths["pg_ctl"]), Attributes: modules.Root(0o755)},
		modules.File{Path: paths["pg_ctl"], Attributes: modules.Root(0o755), Content: header + `if [ "$1" = reload ]; then
  ` + program.Line(failover.MayReload(), "1s") + `
  case $? in
  3) exit 1 ;;
  # Patroni does not repeat a reload, so it follows once etcd responds.
  4) { ` + program.Line(failover.MayReload(), "24h") + ` && ` + bin + `/pg_ctl "$@"; } & exit 0 ;;
  esac
fi
exec ` + bin + `/pg_ctl "$@"
`},
		modules.File{Path: paths["pg_rewind"], Attributes: modules.Root(0o755), Content: header +
			`if [ "$1" != --help ]; then
  ` + program.Line(failover.MayRewind()) + `
  [ $? -ne 3 ] || exit 1
fi
exec ` + bin + `/pg_rewind "$@"
`},
	}
}
