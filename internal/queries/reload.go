package queries

import (
	"context"

	"github.com/pgrun/pgrun/runner/consult"
)

// Reload lets one host of a cluster reload a service before the others do. The controller answers it itself.
const Reload consult.Query[ReloadState] = "reload-turn"

// ReloadRequest is the input of Reload.
type ReloadRequest struct {
	Service string      `json:"service"`
	State   ReloadState `json:"state"`
}

// ReloadState is how far the first reload of a service in a play is.
type ReloadState string

// The states of a reload.
const (
	ReloadWanted    ReloadState = "wanted"
	ReloadAccepted  ReloadState = "accepted"
	ReloadRejected  ReloadState = "rejected"
	ReloadAbandoned ReloadState = "abandoned" // it has no result, so the next host goes first
)

// AwaitReload returns the result of the first host that has reloaded a service. ReloadWanted means that this host is
// the first. It must then call ReportReload, and wait for no other host until it has.
func AwaitReload(ctx context.Context, c consult.Controller, service string) (state ReloadState, host string,
	err error) {
	if c == nil {
		return ReloadWanted, "", nil
	}
	answers, err := send(ctx, c, Reload, ReloadRequest{service, ReloadWanted})
	if err != nil || len(answers) == 0 {
		return ReloadWanted, "", err
	}
	return answers[0].Value, answers[0].Host, nil
}

// ReportReload passes the first host's result on to the others.
func ReportReload(ctx context.Context, c consult.Controller, service string, state ReloadState) {
	_, _ = send(ctx, c, Reload, ReloadRequest{service, state}) // the controller notices a lost connection
}
