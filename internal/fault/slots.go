package fault

// The faults by which the client of a logical slot misses changes without an error.
const (
	SlotGap          Code = "slot-gap"
	SlotNotCopied    Code = "slot-not-copied"
	SlotNotPermanent Code = "slot-not-permanent"
)
