// Package startcheck finds what would keep a service from starting: its unit, its program and its files. On a healthy
// host it only reads files. A program runs only to confirm a suspicion.
package startcheck

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/runner"
)

// Depth says when a service's validator runs.
type Depth int

const (
	// OnSuspicion runs it if the service is down, or has not read its present files.
	OnSuspicion Depth = iota
	// Thorough always runs it.
	Thorough
)

// Checker checks one service. What it cannot read is no obstacle.
type Checker interface {
	Check(ctx context.Context, o *runner.Observer, depth Depth) Result
}

// Obstacle is one reason why a service would not start.
type Obstacle struct {
	What string
	// Cure must precede site.yml. It is empty if site.yml alone removes the obstacle.
	Cure advice.Text
}

// Result is what a Checker has found.
type Result struct {
	Title, Unit string
	IsRunning   bool
	Obstacles   []Obstacle
	// Class replaces the classification of the finding, if it has a code.
	Class runner.Finding
}

// Findings returns one finding for all obstacles, so that its advice repairs the service wholly.
func (r Result) Findings(host string) []runner.Finding {
	if len(r.Obstacles) == 0 {
		return nil
	}
	f, verb := runner.Finding{Code: fault.WouldNotStart, Object: r.Unit}, " would not start again: "
	if !r.IsRunning {
		f.Layer, f.Kind, verb = runner.LayerMachine, runner.FaultCause, " does not start: "
	}
	if r.Class.Code != "" {
		f = r.Class
	}
	var cure advice.Text
	var others []string
	for i, obstacle := range r.Obstacles {
		if step := obstacle.Cure.String(); !strings.Contains(cure.String(), step) {
			cure = cure.Add(obstacle.Cure).Say("; then ")
		}
		if i > 0 {
			others = append(others, obstacle.What)
		}
	}
	f = f.Cure(r.Title+" on "+host+verb+r.Obstacles[0].What, cure.Run("site.yml"))
	if len(others) > 0 {
		f = f.Explain("Also, %s.", strings.Join(others, "; "))
	}
	return []runner.Finding{f}
}

// Action returns the action platform.ActionStartable for the services of a role.
func Action(list func(*runner.View) []Checker) runner.Action {
	return runner.Action{
		Name: platform.ActionStartable,
		Show: func(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
			for _, service := range list(o.View) {
				status.AddFindings(service.Check(ctx, o, OnSuspicion).Findings(o.Host.Name)...)
			}
			return status, nil
		},
		Early: func(ctx context.Context, o *runner.Observer) error {
			for _, service := range list(o.View) {
				// A service that is down has nothing to lose.
				if r := service.Check(ctx, o, Thorough); r.IsRunning && len(r.Obstacles) > 0 {
					return r.Findings(o.Host.Name)[0].Refuse()
				}
			}
			return nil
		},
	}
}

// Add records an obstacle, once.
func (p *Probe) Add(what string, cure advice.Text) {
	if !slices.ContainsFunc(p.Obstacles, func(known Obstacle) bool { return known.What == what }) {
		p.Obstacles = append(p.Obstacles, Obstacle{what, cure})
	}
}
