package patroni

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheFirstErrorInOrderCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		after := func(d time.Duration, err error) func() error {
			return func() error { time.Sleep(d); return err }
		}
		slow, began := errors.New("slow"), time.Now()
		err := runInParallel(after(3*time.Second, nil), after(2*time.Second, slow), after(time.Second, errors.New("fast")))
		if took := time.Since(began); !errors.Is(err, slow) || took != 3*time.Second {
			t.Errorf("%v after %s", err, took)
		}
	})
}

func TestAPanicReachesTheCaller(t *testing.T) {
	defer func() {
		if cause := fmt.Sprint(recover()); !strings.HasPrefix(cause, "broken") {
			t.Errorf("recovered %s", cause)
		}
	}()
	_ = runInParallel(func() error { return nil }, func() error { panic("broken") })
}
