package handover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
)

const (
	// MinLag is the WAL that a replica may always have left to receive.
	MinLag  = 10 << 20
	walPage = 8192
	// maxPartialRecord is more than the start of an ordinary WAL record.
	maxPartialRecord = 4 * walPage
)

// Replay is the WAL of a source that a replica has not replayed. Without the source's address, it is what the replica
// has received. It has no floor: replay that stands still never ends in a promotion.
func Replay(source, replica rest.API) Backlog {
	return ReplayBy(replica.Member, func(ctx context.Context, r modules.Reader) (int64, int64, error) {
		end, own, err := readPositions(ctx, r, source, replica)
		return end, own.Replayed, err
	})
}

// ReplayBy is like Replay, for a replica whose source is outside its cluster.
func ReplayBy(name string, locate func(context.Context, modules.Reader) (end, replayed int64, err error)) Backlog {
	read := func(ctx context.Context, r modules.Reader) (gauge.Reading, error) {
		end, replayed, err := locate(ctx, r)
		// An idle primary writes whole pages of an open transaction, so the last record may be incomplete.
		if end%walPage == 0 && end-replayed <= maxPartialRecord {
			end = replayed
		}
		return newReading("WAL to replay on "+name, replayed, end), err
	}
	return Backlog{Read: read, Slack: time.Second,
		Harm: "as the leader, " + name + " would accept no writes until it has replayed all of it"}
}

// Receipt is the WAL of a source that a replica has not received.
func Receipt(source, replica rest.API) Backlog {
	read := func(ctx context.Context, r modules.Reader) (gauge.Reading, error) {
		end, own, err := readPositions(ctx, r, source, replica)
		return newReading("WAL to send to "+replica.Member, max(own.Received, own.Replayed), end), err
	}
	return Backlog{Read: read, Slack: time.Second, Floor: MinLag,
		Harm: replica.Member + " has a lag, so it cannot stand in for another member"}
}

// readPositions queries the source first, so that the time between the two requests does not look like a lag.
func readPositions(
	ctx context.Context, r modules.Reader, source, replica rest.API,
) (end int64, own rest.Positions, _ error) {
	if source.Address.IsValid() {
		n, err := source.Node(ctx, r)
		if err != nil {
			return 0, own, err
		}
		end = max(n.WAL.Location, n.WAL.Replayed)
	}
	n, err := replica.Node(ctx, r)
	switch {
	case err != nil:
		return 0, own, err
	case !n.Up():
		return 0, own, fmt.Errorf("PostgreSQL of %s is %s", replica.Member, n.State)
	case n.TakesWrites(): // it has taken over meanwhile
		return 0, own, nil
	}
	return cmp.Or(end, n.WAL.Received), n.WAL, nil
}

func newReading(what string, done, total int64) gauge.Reading {
	return gauge.Reading{What: what, Unit: gauge.Bytes, Done: done, Total: max(done, total), IsBacklog: true}
}

// Archive is the WAL that the primary on this host has not archived. data is its data directory.
func Archive(data string) Backlog {
	read := func(ctx context.Context, r modules.Reader) (gauge.Reading, error) {
		backlog, err := pggauge.ReadArchiveBacklog(ctx, r, data)
		if errors.Is(err, fs.ErrNotExist) {
			return gauge.Reading{}, nil
		}
		return backlog.Reading(), err
	}
	// pgBackRest archives in batches, so some seconds of WAL always wait on a busy server.
	return Backlog{Read: read, Slack: 10 * time.Second, Floor: 4 * 16 << 20,
		Harm: "a leader stops only when its archiver has finished or given up, and no other member archives that WAL"}
}
