package roster

// HasGaps implements inventory.Lookup.
func (l *Lookup) HasGaps() bool { return len(l.Gaps()) > 0 }

// LookupOf returns the value behind an inventory.Lookup, or nil.
func LookupOf(public interface{ HasGaps() bool }) *Lookup {
	lookup, _ := public.(*Lookup)
	return lookup
}
