package repo

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
)

// Removed returns the label of a backup, or of one that it rests on, if the repository has no folder
// for it; "" if all are there. `pgbackrest info` reads only the list of backups.
func Removed(ctx context.Context, r modules.Reader, c Client, b Backup) (string, error) {
	a := archive{Reader: r, client: c}
	text, err := a.ask(ctx, b.Database.Repository, "repo-ls", "backup/"+c.Stanza)
	if err != nil {
		return "", err
	}
	for _, label := range append(slices.Clone(b.Reference), b.Label) {
		if !slices.Contains(strings.Fields(text), label) {
			return label, nil
		}
	}
	return "", nil
}
