package clonesource

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// NewIdentifier returns the command that gives a cleanly stopped data directory a new system identifier, as
// pg_createsubscriber does. Its argument is DATA. pg_resetwal must follow, because the WAL has the old identifier.
func NewIdentifier() helper.Command {
	run := func(_ context.Context, args []string, _ helper.Stdio) (int, error) {
		if _, err := os.Lstat(args[0] + "/postmaster.pid"); !errors.Is(err, os.ErrNotExist) {
			return 1, errors.New("a server may be running in " + args[0])
		}
		file := args[0] + "/global/pg_control"
		control, err := os.ReadFile(file)
		if err != nil {
			return 1, err
		}
		now := time.Now() // as with initdb, the high bits are the time
		if err := setIdentifier(control, uint64(now.Unix())<<32|uint64(now.Nanosecond())); err != nil {
			return 1, err
		}
		return 0, os.WriteFile(file, control, 0o600)
	}
	return helper.Command{Name: "new-identifier", Needs: 1, Run: run}
}

// setIdentifier changes the first field of pg_control. The last field is the checksum of all others; its offset depends
// on the major version, so it is found by its value.
func setIdentifier(control []byte, identifier uint64) error {
	const minSize, maxSize = 200, 512
	table := crc32.MakeTable(crc32.Castagnoli)
	for end := minSize; end+4 <= min(len(control), maxSize); end += 4 {
		if crc32.Checksum(control[:end], table) == binary.NativeEndian.Uint32(control[end:]) {
			binary.NativeEndian.PutUint64(control, identifier)
			binary.NativeEndian.PutUint32(control[end:], crc32.Checksum(control[:end], table))
			return nil
		}
	}
	return errors.New("pg_control has no valid checksum")
}
