package maintenance

import (
	"testing"

	"github.com/pgrun/pgrun/runner"
)

func TestTransactions(t *testing.T) {
	for _, c := range []struct {
		x       *transaction
		refused bool
	}{{nil, false}, {&transaction{Seconds: 14}, false}, {&transaction{Seconds: 16, User: "app"}, true}} {
		if err := c.x.refuseIfLong("db1", 15); runner.IsRefused(err) != c.refused {
			t.Errorf("%+v: %v", c.x, err)
		}
	}
}
