package pgbackrest

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

// passwordLine matches repoN-cipher-pass, which is the same for all repositories.
var passwordLine = regexp.MustCompile(`(?m)^repo[0-9]+-cipher-pass=(.*)$`)

// refuseAlone refuses to make a repository where this run has none of the other backup hosts, and
// --limit leaves out one that knows their password. All have the same, and this one would keep its own.
func (r *Role) refuseAlone(ctx context.Context, t *runner.Target) error {
	others := slices.DeleteFunc(t.Group(group), func(p runner.Peer) bool { return p.Name == t.Host.Name })
	missing := t.Unreached(others)
	left := slices.DeleteFunc(slices.Clone(missing), func(name string) bool { return !slices.Contains(t.LeftOut, name) })
	if len(missing) < len(others) || len(left) == 0 {
		return nil
	}
	own := r.filled(t.View)[0]
	if made, err := own.made(ctx, t, r.place(own)); err != nil || made {
		return err
	}
	return runner.Refusing("%s is new, and this run leaves out %s, which knows whether pgbackrest.cipher_pass is that "+
		"of the other repositories", own, strings.Join(left, ", ")).Next("run again without --limit")
}

// refuseAnotherPassword refuses to write another password than that of a repository: nobody could
// archive there any more, or read what it has.
func (r *Role) refuseAnotherPassword(ctx context.Context, t *runner.Target) error {
	text, err := t.ReadFile(ctx, layoutOf(t.View).Config(), modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || passwordIn(string(text)) == r.password() {
		return err
	}
	for _, p := range r.filled(t.View) {
		if strings.Contains(string(text), "\n"+p.key("host")+"=") {
			continue // it was another host's until now, and its password is there
		}
		made, err := p.made(ctx, t, r.place(p))
		if err != nil {
			return err
		}
		if made {
			return r.refuseUnlessWrong(ctx, t, p)
		}
	}
	return r.refuseIfReadable(ctx, t, string(text))
}

// refuseUnlessWrong lets a run correct a password with which the repository cannot be read.
func (r *Role) refuseUnlessWrong(ctx context.Context, t *runner.Target, p repository) error {
	if _, err := repo.Read(ctx, t, repo.Of(t.View)); runner.IsRefused(err) {
		return nil
	}
	return cannotChange(t, p, ", remove "+p.markPath()+" on that host")
}

// cannotChange is the refusal of another password. also is what it takes to give up the backups, besides moving them.
func cannotChange(t *runner.Target, p repository, also string) error {
	return runner.Refusing("pgbackrest.cipher_pass and encrypt cannot change").
		Because("%s could no longer be read", p).
		Next("restore the former values, which are in %s on %s", layoutOf(t.View).Config(), t.Host.Name).
		Next("or, if the old backups are not needed any more, move them away%s, and run again", also)
}

// password is that of the repositories, "" if they are not encrypted.
func (r *Role) password() string {
	if !r.Encrypt {
		return ""
	}
	return r.CipherPass.Reveal()
}

func passwordIn(configuration string) string {
	if found := passwordLine.FindStringSubmatch(configuration); found != nil {
		return found[1]
	}
	return ""
}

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
			return cannotChange(t, p, "")
		default: // this may be the last copy of the password
			return runner.Refusing("pgbackrest.cipher_pass or encrypt has changed, and nobody can tell whether %s could "+
				"still be read, since it does not answer (%w)", p, err).
				Next("run again when it does").
				Next("or restore the former values, which are in %s on %s", layoutOf(t.View).Config(), t.Host.Name).
				Next("or, if they are wrong, or its backups are not needed any more, move that file away, and run again")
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
