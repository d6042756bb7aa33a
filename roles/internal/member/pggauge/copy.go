package pggauge

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/replica"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
)

// classifyTool returns what a process does to the data directory while no server runs.
func (s *Server) classifyTool(p Process) Kind {
	hasArg := func(matches func(string, string) bool, part string) bool {
		return slices.ContainsFunc(p.Args, func(arg string) bool { return matches(arg, part) })
	}
	namesData := hasArg(strings.HasSuffix, s.data)
	switch {
	case p.Name == "pg_basebackup" && namesData:
		return Copy
	case p.Name == "pg_rewind" && namesData:
		return Rewind
	case p.Name == "pgbackrest" && slices.Contains(p.Args, "restore"):
		if namesData || !hasArg(strings.HasPrefix, "--pg1-path") { // the configured path is the member's
			return Copy
		}
	case hasArg(strings.Contains, s.data+"/pg_wal/0"):
		return Archiving
	}
	return Idle
}

func (s *Server) readOfflineWork(ctx context.Context, r modules.Reader, all processes) (Work, error) {
	tools := all.selectRoots(func(p Process) bool { return s.classifyTool(p) != Idle })
	if len(tools) == 0 {
		return Work{}, nil
	}
	p := tools[0]
	work := Work{Kind: s.classifyTool(p), PID: p.PID}
	work.Unit, work.Began = gauge.Bytes, p.readStart(ctx, r)
	workers := all.selectTrees(WithPID(p.PID))
	_, work.Done = p.readIO(ctx, r)
	switch {
	case work.Kind == Archiving:
		backlog, err := ReadArchiveBacklog(ctx, r, s.data)
		if err != nil {
			return Work{}, err
		}
		work.Reading, workers = backlog.Reading(), nil
	case work.Kind == Rewind:
		work.What = "pg_rewind"
	case p.Name == "pg_basebackup": // its child streams WAL, also while the copy stands still
		work.What, workers = "copy by pg_basebackup", processes{p}
		size, _ := r.ReadFile(ctx, replica.SizeFile, 0) // Patroni's own method leaves none
		kB, _ := strconv.ParseInt(string(size), 10, 64)
		work.Total = kB << 10
	default:
		size, err := ReadSize(ctx, r, s.data)
		if err != nil {
			return Work{}, err
		}
		work.What, work.Done = "copy of the backup", size
		if work.Total = s.readBackupSize(ctx, r, p); work.Total > 0 {
			work.Done = min(size, work.Total)
		}
	}
	work.Pulse = workers.readPulse(ctx, r)
	return work, nil
}

// readBackupSize adds up the manifest that pgBackRest keeps in the data directory during a restore. 0 is unknown.
func (s *Server) readBackupSize(ctx context.Context, r modules.Reader, restore Process) int64 {
	const maxManifest = 128 << 20
	if s.copying == restore.PID {
		return s.copySize
	}
	manifest, _ := r.ReadFile(ctx, s.data+"/backup.manifest", maxManifest)
	if !bytes.Contains(manifest, []byte("backrest-checksum=")) { // its last line
		return 0
	}
	s.copying, s.copySize = restore.PID, 0
	for line := range bytes.Lines(manifest) {
		_, rest, _ := bytes.Cut(line, []byte(`"size":`))
		if end := bytes.IndexAny(rest, ",}"); end > 0 {
			size, _ := strconv.ParseInt(string(rest[:end]), 10, 64)
			s.copySize += size
		}
	}
	return s.copySize
}

// ReadSize returns the disk space that a data directory takes, with its tablespaces and without its WAL.
func ReadSize(ctx context.Context, r modules.Reader, data string) (int64, error) {
	result, err := r.Query(ctx, modules.Command{
		Argv: []string{"du", "--summarize", "--block-size=1", "--dereference", "--exclude=pg_wal", data},
		User: pgusers.Superuser,
	})
	if result == nil {
		return 0, err
	}
	var size int64 // du fails if a file vanishes, and still prints the sum
	if _, malformed := fmt.Sscan(string(result.Stdout), &size); malformed != nil {
		return 0, fmt.Errorf("cannot read the size of %s: %w", data, cmp.Or(err, malformed))
	}
	return size, nil
}
