package repo

import (
	"cmp"
	"context"

	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/pg/walindex"
)

const defaultSegmentBits = 24

// readSegmentBits returns log2 of a cluster's WAL segment size. pgBackRest does not report it.
func (s Stanza) readSegmentBits(ctx context.Context, a archive, of Place) (int, error) {
	if known := walindex.DeriveBits(s.listBackupWAL(of)); known != 0 {
		return known, nil
	}
	for _, known := range s.Archive {
		number := known.Database.Repository
		if a.dirs[number] == "" || s.systemID(known.Database) != s.systemID(of) || len(known.Max) != wal.NameLength {
			continue
		}
		dir := a.dirs[number] + "/" + known.Max[:16]
		files, err := a.readFiles(ctx, number, known.Max[:16])
		if err != nil {
			return 0, err
		}
		return walindex.ReadBits(files, func(file string) (string, error) {
			return a.runRepoCommand(ctx, number, "repo-get", dir+"/"+file)
		})
	}
	return defaultSegmentBits, nil // the archive has no segment, so the size decides nothing
}

// GuessSegmentSize returns the size of a backup's WAL segments, or the default if the backups do not reveal it.
func (s Stanza) GuessSegmentSize(b Backup) int64 {
	return 1 << cmp.Or(walindex.DeriveBits(s.listBackupWAL(b.Database)), defaultSegmentBits)
}

// listBackupWAL returns what the backups of one archive need from it.
func (s Stanza) listBackupWAL(of Place) (list []walindex.Backup) {
	for _, b := range s.Backups {
		if b.Database == of {
			list = append(list, walindex.Backup{Start: b.Archive.Start, Stop: b.Archive.Stop, LSN: b.LSN.Start, End: b.End()})
		}
	}
	return list
}
