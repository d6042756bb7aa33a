package pgbackrest

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

// Several hosts open a repository in S3 or in a shared folder, each with the password in its own
// configuration. Only those that have filled it have its mark, and --limit may leave them out. So a
// host without the mark asks the repository itself. That of a backup host has no other host that
// opens it.

// common returns the repositories that this host opens together with others.
func (r *Role) common(v *runner.View) []repository {
	return slices.DeleteFunc(r.repositories(v), func(p repository) bool {
		return p.host.Name != "" || !v.Host.In("postgres")
	})
}

// refuseIfReadable refuses another password for a repository that can be read with the former one,
// which is in the configuration until now.
func (r *Role) refuseIfReadable(ctx context.Context, t *runner.Target, configuration string) error {
	for _, p := range r.common(t.View) {
		number := r.numberIn(configuration, p)
		if number == 0 {
			continue // it has not been there, or not in this place
		}
		state, err := stateOf(ctx, t, number)
		switch {
		case runner.IsRefused(err) || err == nil && state.Empty(): // there is nothing that the former password opens
		case err == nil:
			return runner.Refuse("pgbackrest.cipher_pass and encrypt cannot change: %s could no longer be read. Restore the former values, which are in %s on %s. If the old backups are not needed any more, move them away, and run again",
				p, layoutOf(t.View).Config(), t.Host.Name)
		default: // this may be the last copy of the password
			return runner.Refuse("pgbackrest.cipher_pass or encrypt has changed, and nobody can tell whether %s could still be read, since it does not answer (%w). Run again when it does, or restore the former values, which are in %s on %s. If they are wrong, or its backups are not needed any more, move that file away, and run again",
				p, err, layoutOf(t.View).Config(), t.Host.Name)
		}
	}
	return nil
}

// refuseUnreadable refuses a password that does not open what the hosts have archived that --limit
// leaves out. They would refuse it themselves. A new host can ask only when pgBackRest is there.
func (r *Role) refuseUnreadable(ctx context.Context, t *runner.Target) error {
	if t.Check || len(t.LeftOut) == 0 {
		return nil
	}
	opened := r.common(t.View)
	if t.Host.In(group) {
		opened = r.filled(t.View)
	}
	for _, p := range opened {
		if _, err := stateOf(ctx, t, p.number); runner.IsRefused(err) {
			return err
		}
	}
	return nil
}

// stateOf returns the state of the repository that has this number in the present configuration.
func stateOf(ctx context.Context, t *runner.Target, number int) (repo.State, error) {
	has, err := repo.Read(ctx, t, repo.Of(t.View))
	if state := has.Of(number); state.Number == number {
		return state, state.Err()
	}
	return repo.State{}, err
}

// numberIn returns the number that a repository in this place has in a configuration, 0 for none.
func (r *Role) numberIn(configuration string, p repository) int {
	for p.number = 1; p.number <= 256; p.number++ { // pgBackRest has no more
		place := p.key("path") + "=" + r.SharedFolder + "\n"
		if p.s3 {
			place = p.key("path") + "=" + r.S3.folder() + "\n" + p.key("s3-bucket") + "=" + r.S3.Bucket + "\n"
		}
		if strings.Contains(configuration, "\n"+place) {
			return p.number
		}
	}
	return 0
}
