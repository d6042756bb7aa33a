package repo

import (
	"context"
	"fmt"
	"path"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// Tablespace is one that a backup has.
type Tablespace struct {
	OID      uint32 `json:"oid"`
	Location string `json:"destination"`
}

// Tablespaces returns those of a backup. pgBackRest tells them only of a backup that is named.
func Tablespaces(ctx context.Context, r modules.Reader, c Client, of Backup) ([]Tablespace, error) {
	has, err := ask(ctx, r, c, 5*time.Minute, fmt.Sprintf("--repo=%d", of.Database.Repository), "--set="+of.Label)
	if err != nil {
		return nil, err
	}
	for _, b := range has.Backups {
		if b.Label != of.Label {
			continue
		}
		for i, s := range b.Tablespaces { // root makes these folders, and others can write to the repository
			if b.Tablespaces[i].Location = path.Clean(s.Location); !path.IsAbs(s.Location) {
				return nil, fmt.Errorf("the backup %s has a tablespace in %q, which is not an absolute folder: "+
					"use `pgbackrest restore` by hand, with --tablespace-map", b.Label, s.Location)
			}
		}
		return b.Tablespaces, nil
	}
	return nil, fmt.Errorf("pgbackrest info does not list the backup %s any more", of.Label)
}
