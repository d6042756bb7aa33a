package settings

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/loading"
	"github.com/pgrun/pgrun/roles/internal/reload"
	"github.com/pgrun/pgrun/runner"
)

// sendVerified sends a patch, and sends undo if PostgreSQL cannot set up TLS with it: no member would start again. The
// postgres binary has checked all other values beforehand.
func (w Wanted) sendVerified(ctx context.Context, v *runner.View, h modules.Host, send func() error, undo Map) error {
	isForTLS := func(key string) bool { return strings.HasPrefix(key, "postgresql.parameters.ssl") }
	if !slices.ContainsFunc(undo.leafKeys(), isForTLS) {
		return send()
	}
	guard := loading.NewTLSGuard(member.Server(v), w.API)
	result, err := guard.Verify(ctx, h, reload.ByRequest, send)
	if result.Outcome != reload.Rejected {
		return err
	}
	cause := modules.Hint(fmt.Errorf("the new settings were not loaded: %s", result.Message),
		"correct postgres.parameters, and run the same command again")
	if err := w.API.PatchConfig(ctx, h, undo); err != nil {
		return fmt.Errorf("%w. The rollback failed too: %w", cause, err)
	}
	return fmt.Errorf("%w. pgrun rolled back the cluster-wide settings", cause)
}

// invertPatch returns the patch that restores what patch changes in live.
func invertPatch(patch, live Map) Map {
	undo := Map{}
	for key, value := range patch {
		undo[key] = live[key]
		below, isSection := value.(Map)
		if former, wasSection := live[key].(map[string]any); isSection && wasSection {
			undo[key] = invertPatch(below, former)
		}
	}
	return undo
}
