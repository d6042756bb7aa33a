// Package seam declares what a role offers to the procedures above it, and where they may add to its checks. Neither
// side imports the other; procedure/attach joins them.
package seam

import (
	"context"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/backups/retention"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/maintenance"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/roles/internal/patroni/watchdog"
	"github.com/pgrun/pgrun/runner"
)

// Do is a step of a role or of a procedure, or a check that returns an error if the run must stop.
type Do func(context.Context, *runner.Target) error

// InOrder combines steps into one that stops at the first error. It leaves out those that are nil.
func InOrder(steps ...Do) Do {
	return func(ctx context.Context, t *runner.Target) error {
		for _, do := range steps {
			if do == nil {
				continue
			}
			if err := do(ctx, t); err != nil {
				return err
			}
		}
		return nil
	}
}

// Member is the role patroni in one run. Its functions share the state of that run.
type Member struct {
	Apply Do
	// Actions returns the actions of the service itself.
	Actions func() []runner.Action

	Work     maintenance.Work
	Follower standbykit.Follower
	Watchdog watchdog.Asked
	// LogicalSlots are the permanent logical slots in the inventory.
	LogicalSlots []member.LiveSlot

	// Lead performs the leader's tasks of site.yml.
	Lead Do
	// OwnObjects creates, on a primary, the roles and functions that pgrun and PgBouncer need to log in.
	OwnObjects Do
	// Configure writes Patroni's files for the wanted version of PostgreSQL, while Patroni is stopped.
	Configure Do
	// RefuseUnfit answers queries.Fitness.
	RefuseUnfit func(context.Context, *runner.Observer) error
	Join        Join
}

// Join holds the steps around the copy with which a replica joins the cluster.
type Join struct {
	// EnsureLocales generates the locales that the cluster uses.
	EnsureLocales Do
	// ListLocations queries the leader for the directories of its tablespaces.
	ListLocations func(context.Context, *runner.Target) ([]string, error)
	// EnsureLocations creates such directories, or refuses one that is not allowed on this host.
	EnsureLocations func(ctx context.Context, t *runner.Target, locations []string) error
	// Await waits until this host is a member again. If begun is not nil, it must first return no reason to wait.
	Await func(ctx context.Context, t *runner.Target, begun func(context.Context, modules.Reader) string) error
}

// MemberHooks are what procedures add to the actions of the role patroni.
type MemberHooks struct {
	// RefuseUndecided is a check before site.yml. Its refusal is listed with those of the role.
	RefuseUndecided Do
	// Verify follows the verification of a member that runs.
	Verify Do
	// Complete ends the action runner.ActionComplete.
	Complete Do
	// AddStatus adds to a member's status. j is the procedure state, or nil; blocked lists the databases that accept no
	// connections.
	AddStatus func(ctx context.Context, o *runner.Observer, j *runner.Journal, isPrimary bool, blocked []string,
		status *runner.Status) error
}

// Backups is the role pgbackrest.
type Backups struct {
	// TakesBackups reports whether the host takes backups, always or as the leader.
	TakesBackups func(*runner.View) bool
	// ListRepositories returns the names of all repositories of the cluster.
	ListRepositories func(*runner.View) []string
	// ListTargets returns the repositories that the host backs up to.
	ListTargets func(*runner.View) []retention.Repository
	// ListUnits returns the services that take backups or test them.
	ListUnits func(*runner.View) []string
	// RenewMetrics updates the metrics of the backups.
	RenewMetrics Do
	// Copy returns the step that starts, follows or deletes a point-in-time copy on a backup host.
	Copy func(CopyChooser) Do
}

// CopyChooser turns the variables of restore-copy.yml into a copy.
type CopyChooser struct {
	// Choose finds the backup that leads to the target.
	Choose func(context.Context, *runner.Observer) (restorekit.Copy, error)
	// Describe returns what the variables alone say.
	Describe func(*runner.Observer) (restorekit.Copy, error)
}

// MemberRole is what patroni.Open returns.
type MemberRole interface{ Seam(MemberHooks) Member }

// BackupRole is what pgbackrest.Open returns.
type BackupRole interface{ Seam() Backups }
