package runner

import (
	"fmt"
	"math"
	"time"

	"github.com/pgrun/pgrun/advice"
)

// EndlessOutage is an outage that lasts until an operator acts, or whose end cannot be predicted. It exceeds any limit.
const EndlessOutage time.Duration = math.MaxInt64

// OutageLimit is the value of --max-outage. The zero value allows any outage.
type OutageLimit struct {
	IsSet bool          `json:"set,omitempty"`
	Max   time.Duration `json:"max,omitempty"`
}

// LimitOutage returns a limit. A limit of 0 allows no outage at all.
func LimitOutage(longest time.Duration) OutageLimit { return OutageLimit{IsSet: true, Max: longest} }

// RefuseExcess returns the refusal of an outage that exceeds the limit, or nil. cause is the subject of a sentence,
// such as "the switchover". The caller may add a reason, and further things to do.
func (l OutageLimit) RefuseExcess(cause string, outage time.Duration) *advice.Problem {
	if !l.IsSet || outage <= l.Max && outage != EndlessOutage {
		return nil
	}
	length, next := fmt.Sprintf("for about %s", outage.Round(time.Second/10)), "raise --max-outage"
	if outage == EndlessOutage {
		length, next = "for an unlimited time", "to accept the outage, run this again without --max-outage"
	}
	return Refusing("%s would keep clients from writing %s, but --max-outage allows %s", cause, length, l.Max).
		Advise(advice.Say(next))
}
