package pgbackrest

import (
	_ "embed"
	"fmt"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pgmonitor"
	"github.com/pgrun/pgrun/runner"
)

//go:embed tell-missing.pl
var missingText string

// missingService may take minutes for a big archive. Its timer starts no second one meanwhile. It may
// run beside the database, which must not pay for its memory.
const missingService = `# Written by pgrun.
[Unit]
Description=Look for WAL that the repositories lack
After=network-online.target
ConditionPathIsDirectory=%s
[Service]
Type=oneshot
%sExecStart=%s
TimeoutStartSec=30min
Nice=19
IOSchedulingClass=idle
OOMScoreAdjust=1000
MemoryMax=25%%
LimitCORE=0
NoNewPrivileges=yes
`

// missingFolder has what the last look found: for Prometheus, where it collects metrics.
func missingFolder(v *runner.View) string {
	if v.Monitored() {
		return pgmonitor.TextFilesOf(v)
	}
	return layoutOf(v).Dir()
}

// watchArchive has the host that takes the backups look for holes in the archive. A leader that is
// lost with WAL, or a disk that loses files, tells nobody.
func (r *Role) watchArchive(v *runner.View) []modules.Module {
	unwanted, l := !r.fills(v), layoutOf(v)
	missing := "pgrun-missing-wal" + l.Suffix
	return append([]modules.Module{
		modules.File{Path: units + missing + ".service", Content: fmt.Sprintf(missingService, missingFolder(v), l.environment(), l.missingPath()), Absent: unwanted, Attributes: modules.Root(0o644)},
	}, scheduled(missing+".timer", timer("Look for WAL that the repositories lack", "hourly", missing+".service"), missing+".service", unwanted)...)
}
