package drift

import (
	"context"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/postgres/pgserver"
)

// unasked fails the test when a program is run.
type unasked struct {
	modules.Reader
	t *testing.T
}

func (u unasked) Query(_ context.Context, c modules.Command) (*modules.Result, error) {
	u.t.Errorf("it tried %q with %q", c.Argv, c.Stdin)
	return &modules.Result{}, nil
}

// Anyone with write access to etcd can add arbitrary settings. With this one, the server binary would read an endless
// file.
func TestInventedSettingsAreNotTried(t *testing.T) {
	x := memberState{settings: map[string]pgserver.Setting{}, wanted: map[string]string{"include": "/dev/zero"}}
	if err := x.normalizeWanted(t.Context(), unasked{t: t}); err != nil {
		t.Error(err)
	}
}
