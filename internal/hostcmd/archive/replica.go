package archive

import (
	"context"
	"os"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/replica"
)

// copyReplica creates a replica's data from a backup. If it fails, Patroni copies the leader.
func (a *archiver) copyReplica(args []string) error {
	var repositories []replica.Repository
	for _, r := range a.Repositories {
		isReachable := func() bool { return r.isReachable(5 * time.Second) }
		repositories = append(repositories, replica.Repository{Number: r.Number, IsReachable: isReachable})
	}
	c := replica.New(args, os.Stderr)
	c.Data, c.WAL = a.Data, a.WAL
	return c.FromBackup(context.Background(), a.Stanza, repositories)
}
