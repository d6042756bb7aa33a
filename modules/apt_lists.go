package modules

import (
	"context"
	"fmt"
	"time"
)

// PackageLists are apt's lists, which are fetched again when they are older than
// MaxAge. An action needs them to find the newest version. Fetching them does not
// count as a change, so that an upgrade with nothing to do reports none.
//
// Deprecated: Use apt.Lists.
type PackageLists struct {
	MaxAge time.Duration // 0 is 24 hours
}

func (m PackageLists) String() string { return "package lists" }

// Check compares the age with pgrun's own last successful update. The times of the
// lists do not show whether all of them were fetched.
func (m PackageLists) Check(ctx context.Context, r Reader) (*Change, error) {
	age := m.MaxAge
	if age == 0 {
		age = listsMaxAge
	}
	fresh, err := listsFresh(ctx, r, age, aptStamp)
	if err != nil || fresh {
		return nil, err
	}
	return &Change{
		Summary:  fmt.Sprintf("missing, or older than %s", age),
		Deadline: updateDeadline + lockWait + time.Minute,
		Waits:    true,
		Apply: func(ctx context.Context, h Host) error {
			if err := awaitApt(ctx, h, lockWait); err != nil {
				return err
			}
			return updateLists(ctx, h)
		},
	}, nil
}
