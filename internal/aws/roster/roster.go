package roster

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/internal/host/release"
)

const (
	// purgedAfter is the age from which an instance counts as terminated if EC2 does not know its ID. A younger instance
	// may simply not be visible yet. EC2 lists terminated instances for about this long.
	purgedAfter = time.Hour
	// tombstonesPerName is how many terminated instances are remembered per name and region.
	tombstonesPerName = 5
)

// Answer is the list of instances in a region at one time.
type Answer struct {
	Format  release.Format `json:"format"`
	Asked   time.Time
	Query   string      // digest of the query
	Records []Record    // sorted by ID
	Gone    []Tombstone // oldest first
}

// Tombstone records a terminated instance.
type Tombstone struct {
	Name, ID string
	Address  netip.Addr
}

// Roster queries EC2 for the instances of an inventory file.
type Roster struct {
	Session *aws.Session
	Query   Query
	Name    func(aws.Instance) string // returns the host name, or "" if there is none
}

// Fits reports whether a cached response was fetched with the filters that are configured now.
func (r Roster) Fits(a Answer) bool { return a.Query == r.Query.digest() }

// Current returns what EC2 lists now.
func (r Roster) Current(ctx context.Context, region string) (Answer, error) {
	records, err := r.Query.fetchRecords(ctx, r.Session, region)
	return r.newAnswer(records, nil), err
}

// Next returns the instances that EC2 lists now, plus those from the previous response that are no longer listed but
// may still exist.
func (r Roster) Next(ctx context.Context, region string, last Answer) (Answer, error) {
	records, err := r.Query.fetchRecords(ctx, r.Session, region)
	if err != nil {
		return Answer{}, err
	}
	gone := slices.Clone(last.Gone)
	for _, old := range last.Records {
		now, seen := records[old.ID]
		if r.dropsOut(old, now) {
			old.Seen = cmp.Or(old.Seen, last.Asked)
			now = r.refreshRecord(ctx, region, old, now)
			if !r.Fits(last) { // the user changed the filters, so drop the host; keep the record to detect duplicate names
				now.Listed, now.Absent = false, ""
			}
			seen = seen || now.Listed || now.State == aws.Terminated
		}
		if now.State == aws.Terminated {
			// a terminated instance has lost its address, and maybe its tags
			now.Instance, now.State = old.Instance, aws.Terminated
		}
		if seen {
			now.Address = cmp.Or(now.Address, old.Address)
			records[old.ID] = now
		}
	}
	return r.newAnswer(records, r.buryTerminated(records, gone)), nil
}

// dropsOut reports whether an instance was an inventory host according to its old record, but is not one according to
// its new record.
func (r Roster) dropsOut(old, now Record) bool {
	return old.Listed && r.Name(old.Instance) != "" && (!now.Listed || r.Name(now.Instance) == "")
}

// refreshRecord finds out why an instance would drop out of the inventory. It returns the old record, updated with the
// instance's current state.
func (r Roster) refreshRecord(ctx context.Context, region string, old, now Record) Record {
	if now.ID != "" {
		old.State, old.Absent, old.Seen = now.State, "it is "+now.State, time.Now()
		if now.Listed {
			old.Absent = "it has lost its name"
		}
		return old
	}
	switch found, err := r.Session.Instance(ctx, region, old.ID); {
	case err == nil:
		old.State, old.Absent = found.State, "it is "+found.State+", and the filters do not match it"
		old.Seen = time.Now()
	case errors.Is(err, aws.ErrEmpty) && time.Since(old.Seen) > purgedAfter:
		old.State = aws.Terminated
	case aws.Code(err) != aws.NoInstance:
		old.Absent = "its state is unknown: " + err.Error()
	case !old.Launched.IsZero() && time.Since(old.Launched) > purgedAfter:
		old.State = aws.Terminated
	default:
		old.Absent = "EC2 does not know its ID, as can happen in the first hour after a launch"
	}
	return old
}

// buryTerminated removes the terminated instances from records. It adds a tombstone for each to the "gone" list, and
// returns that list.
func (r Roster) buryTerminated(records map[string]Record, gone []Tombstone) []Tombstone {
	for _, id := range slices.Sorted(maps.Keys(records)) {
		record := records[id]
		at := slices.IndexFunc(gone, func(t Tombstone) bool { return t.ID == id })
		switch {
		// not terminated after all: an earlier query used another account's credentials
		case record.State != aws.Terminated && at >= 0:
			gone = slices.Delete(gone, at, at+1)
		case record.State == aws.Terminated && at < 0 && record.Address.IsValid():
			gone = append(gone, Tombstone{Name: r.Name(record.Instance), ID: id, Address: record.Address})
		}
	}
	maps.DeleteFunc(records, func(_ string, record Record) bool { return record.State == aws.Terminated })
	count := map[string]int{}
	slices.Reverse(gone)
	gone = slices.DeleteFunc(gone, func(t Tombstone) bool { count[t.Name]++; return count[t.Name] > tombstonesPerName })
	slices.Reverse(gone)
	return gone
}

func (r Roster) newAnswer(records map[string]Record, gone []Tombstone) Answer {
	sorted := slices.SortedFunc(maps.Values(records), func(a, b Record) int { return cmp.Compare(a.ID, b.ID) })
	return Answer{Asked: time.Now(), Query: r.Query.digest(), Records: sorted, Gone: gone}
}

// Outage reports whether an error is a failure of EC2 or the network, as opposed to a mistake that the user can fix.
// ctx is the context of the failed call.
func Outage(ctx context.Context, err error) bool {
	return aws.IsOutage(err) || err != nil && aws.Code(err) == "" && ctx.Err() != nil
}
