package statuspage

import (
	"slices"

	"github.com/pgrun/pgrun/command/internal/historyreport"
)

// ListHistory returns the last entries of `pgrun history`, the newest first.
func (c *Cluster) ListHistory() []historyreport.Entry {
	const maxEntries = 8
	entries := slices.Clone(c.History.Entries[max(0, len(c.History.Entries)-maxEntries):])
	slices.Reverse(entries)
	return entries
}
