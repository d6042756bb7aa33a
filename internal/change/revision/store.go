package revision

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/modules"
)

const (
	stateDir = "/var/lib/pgrun"
	// maxRevisions lasts for eight years with a change on every working day.
	maxRevisions = 2000
	maxLogBytes  = 4 << 20
	maxFileBytes = 32 << 20
)

// Path returns the record of a cluster: a line with the host's State, and one for each Revision. destroy.yml removes
// it by its prefix.
func Path(cluster string) string { return stateDir + "/" + cluster + ".revisions.jsonl" }

// Record is what a host remembers. A part that is missing or damaged is empty.
type Record struct {
	State State `json:"state,omitzero"`
	Log   Log   `json:"log,omitempty"`
	// Damage says why a part could not be read.
	Damage string `json:"damage,omitempty"`
}

// stateLine is the first line of the file.
type stateLine struct {
	State
	// LogBytes reveals a truncated log to a run that does not parse it.
	LogBytes int `json:"log_bytes"`

	Format release.Format `json:"format"`
}

// ReadState returns a host's record without the log.
func ReadState(ctx context.Context, r modules.Reader, cluster string) Record {
	record, _ := readFile(ctx, r, cluster)
	return record
}

// Read returns a host's record, with all revisions that are readable.
func Read(ctx context.Context, r modules.Reader, cluster string) Record {
	record, lines := readFile(ctx, r, cluster)
	for line := range bytes.Lines(lines) {
		var revision Revision
		if err := json.Unmarshal(line, &revision); err != nil {
			record.Damage = "a revision is not valid JSON"
		} else if revision.ID != "" {
			record.Log = append(record.Log, revision)
		}
	}
	return record
}

func readFile(ctx context.Context, r modules.Reader, cluster string) (record Record, log []byte) {
	text, err := r.ReadFile(ctx, Path(cluster), maxFileBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return record, nil
	}
	if err != nil {
		return Record{Damage: err.Error()}, nil
	}
	var line stateLine
	first, log, _ := bytes.Cut(text, []byte("\n"))
	switch err := json.Unmarshal(first, &line); {
	case err != nil:
		return Record{Damage: "its first line is not valid"}, log
	case line.IsEmpty():
		return Record{Damage: "its first line names no revision"}, log
	case line.LogBytes != len(log):
		record.Damage = "its list of revisions has the wrong length"
	}
	record.State = line.State
	return record, log
}

// Write replaces a host's state, and adds the revisions of the update to its log. The oldest revisions make room.
func Write(ctx context.Context, h modules.Host, cluster string, update Record) error {
	var lines [][]byte
	size := 0
	for _, revision := range slices.Backward(update.Log.Merge(Read(ctx, h, cluster).Log)) {
		line, err := json.Marshal(revision)
		if err != nil {
			return fmt.Errorf("cannot encode revision %d: %w", revision.Number, err)
		}
		if len(lines) == maxRevisions || size+len(line) >= maxLogBytes {
			break
		}
		lines, size = append(lines, append(line, '\n')), size+len(line)+1
	}
	first, err := json.Marshal(stateLine{State: update.State, LogBytes: size})
	if err != nil {
		return fmt.Errorf("cannot encode the applied keys: %w", err)
	}
	lines = append(lines, append(first, '\n'))
	slices.Reverse(lines)
	if err := modules.MakeMissingDir(ctx, h, stateDir); err != nil {
		return err
	}
	data := bytes.Join(lines, nil)
	return h.WriteFile(ctx, modules.Content{Path: Path(cluster), Data: data, Attributes: modules.Root(0o600)})
}
