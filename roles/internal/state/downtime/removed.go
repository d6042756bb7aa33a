package downtime

import (
	"context"
	"encoding/json"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/runner"
)

// Removal is a host's record that remove-node.yml has taken it out of its cluster. It is a stored format.
type Removal struct {
	// Units were left stopped and disabled. If one is live, the host has been brought back.
	Units []string `json:"units"`
	// IsUnfinished is set from the drain of a balancer until the host's other services have stopped.
	IsUnfinished bool           `json:"is_unfinished,omitempty"`
	Host         string         `json:"host,omitempty"`
	Format       release.Format `json:"format"`
}

func removalPath(cluster string) string { return StateDir + "/" + cluster + ".removed.json" }

// Save stores the record on the host.
func (r Removal) Save(ctx context.Context, t *runner.Target) error {
	return saveRecord(ctx, t, removalPath(t.Cluster), "removed", r)
}

// ForgetRemoval deletes the record from a host that joins its cluster again.
func ForgetRemoval(ctx context.Context, t *runner.Target) error {
	file, err := modules.Lookup(ctx, t, removalPath(t.Cluster))
	if err != nil || file == nil {
		return err
	}
	return t.Ensure(ctx, modules.File{Path: removalPath(t.Cluster), Absent: true, IsMarker: true})
}

// findRemoval returns nil unless the host was removed. Without a readable record, it is judged like any other host.
func findRemoval(ctx context.Context, r modules.Reader, cluster string) *runner.Downtime {
	var record Removal
	if text, err := r.ReadFile(ctx, removalPath(cluster), 0); err != nil || json.Unmarshal(text, &record) != nil {
		return nil
	}
	if record.IsUnfinished {
		return &runner.Downtime{Removed: true, Ending: true,
			Refusal: runner.Refusing("the removal of this host from %s has not finished", cluster).
				Next("to finish it, run %s", advice.Command("remove-node.yml", "-e", "host="+record.Host)).
				Next("or, to bring the host back, run `pgrun site.yml`")}
	}
	if live, err := footprint.SelectUnits(ctx, r, record.Units, IsLive); err != nil || len(live) > 0 {
		return nil
	}
	return &runner.Downtime{Removed: true,
		Refusal: runner.Refusing("this host was removed from %s, but is still in the inventory", cluster).
			Next("take it out of the inventory, and then run `pgrun site.yml`")}
}
