package runner

import "context"

// ActionStrike kills a service of its host, as a crash would. The host starts it again by
// itself. Only a step with MayStrike asks for it.
const ActionStrike = "strike"

// Strike has another host of the cluster carry out ActionStrike: of those on which it is due,
// the first by rank. It is called only by a step's change. The error says why nothing was
// killed.
func (t *Target) Strike(ctx context.Context) error { return t.engine.Hold(ctx, ActionStrike) }
