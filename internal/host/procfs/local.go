package procfs

import (
	"fmt"
	"os"
	"strconv"

	"github.com/pgrun/pgrun/internal/base/osfile"
)

// Dir is where /proc is mounted. Its methods are for helper commands, which have no modules.Reader. They treat what
// cannot be read as empty, since a process may exit at any time.
type Dir string

// Local is the /proc of this host.
const Local Dir = "/proc"

// ListPIDs returns the IDs of all processes.
func (d Dir) ListPIDs() (pids []int) {
	entries, _ := os.ReadDir(string(d))
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry.Name()); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// Path returns the path of a file of a process.
func (d Dir) Path(pid int, name string) string { return fmt.Sprintf("%s/%d/%s", d, pid, name) }

// ReadFile returns a file of a process.
func (d Dir) ReadFile(pid int, name string) string { return osfile.Text(d.Path(pid, name)) }

// ReadStat is ParseStat for a process.
func (d Dir) ReadStat(pid int) (s Stat, isRunning bool) { return ParseStat(d.ReadFile(pid, "stat")) }
