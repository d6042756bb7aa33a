package roster

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/pgrun/pgrun/internal/aws"
)

// Key identifies a list of instances.
type Key struct {
	Region string
	Query  string // the digest of the filters
}

// Key returns the key of the roster's list for a region.
func (r Roster) Key(region string) Key { return Key{region, r.Query.digest()} }

// Gap is a list that neither EC2 nor the cache could give.
type Gap struct {
	Key
	Err error
	// Copies has the list as each surviving host remembers it.
	Copies map[string]Answer
}

// Lookup is what one command has learned about the regions of its inventory. With it, an inventory can be loaded
// although a region is gone, and again with the lists that the surviving hosts keep. It is safe for concurrent use.
type Lookup struct {
	Outages aws.Outages

	mu    sync.Mutex
	gaps  []Gap
	fresh map[Key]Answer
}

// AddAnswer records a list that EC2 has just returned. A nil Lookup ignores it.
func (l *Lookup) AddAnswer(region string, answer Answer) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.fresh == nil {
		l.fresh = map[Key]Answer{}
	}
	l.fresh[Key{region, answer.Query}] = answer
}

// AddGap records why a list is missing.
func (l *Lookup) AddGap(key Key, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.gaps = append(l.gaps, Gap{Key: key, Err: err, Copies: map[string]Answer{}})
}

// Gaps returns the missing lists. A nil Lookup has none.
func (l *Lookup) Gaps() []Gap {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.gaps)
}

// AddCopies records the newest of a host's copies for each gap.
func (l *Lookup) AddCopies(host string, copies []Copy) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, gap := range l.gaps {
		for _, c := range copies {
			if c.key() == gap.Key && c.Asked.After(gap.Copies[host].Asked) {
				gap.Copies[host] = c.Answer
			}
		}
	}
}

// ListCopies returns the fresh lists of all regions but one, with only some of their instances.
func (l *Lookup) ListCopies(exceptRegion string, ids []string) (copies []Copy) {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, answer := range l.fresh {
		if key.Region != exceptRegion {
			records := slices.DeleteFunc(slices.Clone(answer.Records), func(r Record) bool {
				return !slices.Contains(ids, r.ID)
			})
			copies = append(copies, Copy{key.Region, Answer{Asked: answer.Asked, Query: answer.Query, Records: records}})
		}
	}
	return copies
}

// MergeCopies returns every instance that a host remembers, because each host may know only its own cluster. Of two
// instances with one name or address, it keeps that of the newer copy.
func (r Roster) MergeCopies(gap Gap) (merged Answer) {
	taken := map[string]bool{}
	newestFirst := func(a, b Answer) int { return b.Asked.Compare(a.Asked) }
	for _, c := range slices.SortedFunc(maps.Values(gap.Copies), newestFirst) {
		merged.Asked = cmp.Or(merged.Asked, c.Asked)
		for _, record := range c.Records {
			if name, address := r.Name(record.Instance), record.Address.String(); record.Listed && !taken[name] &&
				!taken[address] {
				merged.Records, taken[name], taken[address] = append(merged.Records, record), true, true
			}
		}
	}
	return merged
}
