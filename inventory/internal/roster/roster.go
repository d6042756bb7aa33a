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
)

const (
	// purgedAfter is how old an instance has to be before it counts as ended if EC2 does not know it: new
	// ones appear late, and terminated ones are shown for about as long.
	purgedAfter = time.Hour
	// tombstonesPerName is how many ended instances of a name are remembered in a region.
	tombstonesPerName = 5
)

// Answer is what is known of a region.
type Answer struct {
	Asked   time.Time
	Query   string      // its digest
	Records []Record    // sorted by ID
	Gone    []Tombstone // the latest last
}

// Tombstone is an instance that has ended.
type Tombstone struct {
	Name, ID string
	Address  netip.Addr
}

// Roster asks EC2 for the instances of an inventory file.
type Roster struct {
	Session *aws.Session
	Query   Query
	Name    func(aws.Instance) string // of its host; "" for none
}

// Fits reports whether an answer is one to the roster's filters.
func (r Roster) Fits(a Answer) bool { return a.Query == r.Query.digest() }

// Current returns what EC2 lists now.
func (r Roster) Current(ctx context.Context, region string) (Answer, error) {
	records, err := r.Query.ask(ctx, r.Session, region)
	return r.answer(records, nil), err
}

// Next returns what EC2 lists now, with the instances of the last answer that have not ended.
func (r Roster) Next(ctx context.Context, region string, last Answer) (Answer, error) {
	records, err := r.Query.ask(ctx, r.Session, region)
	if err != nil {
		return Answer{}, err
	}
	gone := slices.Clone(last.Gone)
	for _, old := range last.Records {
		now, seen := records[old.ID]
		if r.dropsOut(old, now) {
			old.Seen = cmp.Or(old.Seen, last.Asked)
			now = r.follow(ctx, region, old, now)
			if !r.Fits(last) { // the user has chosen otherwise; a namesake in another state still counts
				now.Listed, now.Absent = false, ""
			}
			seen = seen || now.Listed || now.State == aws.Terminated
		}
		if now.State == aws.Terminated {
			now.Instance, now.State = old.Instance, aws.Terminated // it has lost its address, and may its tags
		}
		if seen {
			now.Address = cmp.Or(now.Address, old.Address)
			records[old.ID] = now
		}
	}
	return r.answer(records, r.bury(records, gone)), nil
}

// dropsOut reports whether an instance was a host, and would be none by the new answer.
func (r Roster) dropsOut(old, now Record) bool {
	return old.Listed && r.Name(old.Instance) != "" && (!now.Listed || r.Name(now.Instance) == "")
}

// follow finds out what has become of an instance. It returns its last record, with the present state.
func (r Roster) follow(ctx context.Context, region string, old, now Record) Record {
	if now.ID != "" {
		old.State, old.Absent, old.Seen = now.State, "it is "+now.State, time.Now()
		if now.Listed {
			old.Absent = "it has lost its name"
		}
		return old
	}
	switch found, err := r.Session.Instance(ctx, region, old.ID); {
	case err == nil:
		old.State, old.Absent = found.State, "it is "+found.State+", and the filters do not choose it"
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

// bury takes the terminated instances out of the records, and returns the tombstones with theirs.
func (r Roster) bury(records map[string]Record, gone []Tombstone) []Tombstone {
	for _, id := range slices.Sorted(maps.Keys(records)) {
		record := records[id]
		at := slices.IndexFunc(gone, func(t Tombstone) bool { return t.ID == id })
		switch {
		case record.State != aws.Terminated && at >= 0: // it was unknown to the credentials of another account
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

func (r Roster) answer(records map[string]Record, gone []Tombstone) Answer {
	sorted := slices.SortedFunc(maps.Values(records), func(a, b Record) int { return cmp.Compare(a.ID, b.ID) })
	return Answer{Asked: time.Now(), Query: r.Query.digest(), Records: sorted, Gone: gone}
}

// Outage reports whether an error is EC2's or the network's, and so none that the user can correct.
// ctx is that of the call.
func Outage(ctx context.Context, err error) bool {
	if refusal, ok := errors.AsType[*aws.Refusal](err); ok {
		return refusal.Passing()
	}
	_, unanswered := errors.AsType[*aws.Unanswered](err)
	return unanswered || err != nil && ctx.Err() != nil
}
