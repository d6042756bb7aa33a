// Package postmaster reads postmaster.pid, and determines whether a server runs on a data directory. What cannot be
// read is an error, and never means that no server runs.
package postmaster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/modules"
)

// ErrNoPID means that postmaster.pid is empty or damaged, as after a crash or on a full disk.
var ErrNoPID = errors.New("contains no valid PID: remove it if PostgreSQL is not running there")

// PIDFile is the content of postmaster.pid. A server adds lines while it starts, so any field may be zero.
type PIDFile struct {
	Exists       bool
	PID          int
	IsSingleUser bool
	DataDir      string
	Port         string
	Status       string // starting, standby, ready or stopping
}

// Read reads the postmaster.pid of a data directory. A missing file is no error. The file may be stale: see Find.
func Read(ctx context.Context, r modules.Reader, data string) (PIDFile, error) {
	return parse(r.ReadFile(ctx, data+"/postmaster.pid", 0))
}

// ReadLocal is Read for helper commands.
func ReadLocal(data string) (PIDFile, error) { return parse(os.ReadFile(data + "/postmaster.pid")) }

func parse(text []byte, err error) (PIDFile, error) {
	const pidLine, dataLine, portLine, statusLine = 0, 1, 3, 7
	if errors.Is(err, fs.ErrNotExist) {
		return PIDFile{}, nil
	}
	if err != nil {
		return PIDFile{}, err
	}
	lines := append(strings.Split(string(text), "\n"), make([]string, statusLine)...)
	pid, _ := strconv.Atoi(strings.TrimSpace(lines[pidLine]))
	return PIDFile{
		Exists: true, PID: max(pid, -pid), IsSingleUser: pid < 0, DataDir: lines[dataLine],
		Port: strings.TrimSpace(lines[portLine]), Status: strings.TrimSpace(lines[statusLine]),
	}, nil
}

// Find returns the postmaster.pid of the server that runs on a data directory, or nil. It reads at most two files. A
// stale file whose PID another program has got is ignored, but not one whose PID another PostgreSQL has got.
func Find(ctx context.Context, r modules.Reader, data string) (*PIDFile, error) {
	file, err := Read(ctx, r, data)
	if !file.Exists {
		return nil, err
	}
	if file.PID == 0 {
		return nil, fmt.Errorf("%s/postmaster.pid %w", data, ErrNoPID)
	}
	if is, err := isPostgres(ctx, r, file.PID); !is {
		return nil, err
	}
	return &file, nil
}

// FindProcess returns any process of PostgreSQL on a member's data directory, or 0. Unlike Find it reads all of /proc:
// a backend can outlive the postmaster and its pid file, but keeps the data directory as its working directory.
func FindProcess(ctx context.Context, r modules.Reader, data string) (int, error) {
	file, err := Read(ctx, r, data)
	if err != nil {
		return 0, err
	}
	// The kernel has resolved the links in the path, so only its end is compared: the major version and the cluster.
	end := "/" + path.Base(path.Dir(data)) + "/" + path.Base(data)
	return procfs.Find(ctx, r, func(pid int) (bool, error) {
		if is, err := isPostgres(ctx, r, pid); !is {
			return false, err
		}
		cwd, err := modules.Lookup(ctx, r, fmt.Sprintf("/proc/%d/cwd", pid))
		return pid == file.PID || cwd != nil && strings.HasSuffix(cwd.Target, end), err
	})
}

func isPostgres(ctx context.Context, r modules.Reader, pid int) (bool, error) {
	name, err := procfs.ReadFile(ctx, r, pid, "comm")
	return IsProgram(strings.TrimSpace(name)), err
}

// IsProgram reports whether a process name is that of PostgreSQL's server. A wrapper, such as one for numactl, moves
// the program to postgres.real or, with dpkg-divert, to postgres.distrib.
func IsProgram(name string) bool {
	name, _, _ = strings.Cut(name, ".")
	return name == "postgres" || name == "postmaster"
}
