package queries

import (
	"context"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/runner/consult"
)

// SourceSlots is the action with which a cluster keeps or releases the slots of an import from it. Unlike the others,
// it changes something, and in another cluster. So only the members in an import's playbook may request it. The action
// finds its SlotRequest in Observer.Given, under its own name.
const SourceSlots = "source-slots"

// SlotRequest asks for SourceSlots. The source must not trust it.
type SlotRequest struct {
	// Hosts and Ports select the other clusters of the inventory that have one of these endpoints.
	Hosts []string `json:"hosts"`
	Ports []string `json:"ports"`
	// Without Databases no host is contacted, and the answers only name the members.
	Databases []string `json:"databases,omitempty"`
	IsRelease bool     `json:"is_release,omitempty"`
}

// SlotOutcome is what a member of the source has done.
type SlotOutcome struct {
	States  ByName // of its steps
	Refusal *advice.Problem
}

// Send returns an answer for each member of the source.
func (r SlotRequest) Send(ctx context.Context, c consult.Controller) ([]consult.Answer[SlotOutcome], error) {
	return send(ctx, c, consult.Query[SlotOutcome](SourceSlots), r)
}
