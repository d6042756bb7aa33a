package runner

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
)

func TestCauseLastsWhileItsFiguresChange(t *testing.T) {
	for _, isSameDisk := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			var calls int
			failed := (&Observer{View: &View{}}).EndOnCause(func(context.Context, *Observer) (s Status, _ error) {
				calls++
				f := Finding{Code: fault.DiskFull, Certain: true, Problem: advice.Problem{What: advice.Say(strconv.Itoa(calls) +
					" kB left")}}
				if !isSameDisk {
					f.Object = "/disk" + strconv.Itoa(calls)
				}
				s.AddFindings(f)
				return s, nil
			})
			var err error
			for range 2 {
				time.Sleep(confirmAfter) // on the test's clock
				err = failed(t.Context(), nil)
			}
			if hasEnded := err != nil; hasEnded != isSameDisk {
				t.Errorf("the same disk: %v, got %v", isSameDisk, err)
			}
		})
	}
}
