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

// refuseUnverifiedPassword refuses to create a repository if no other backup host is in the run. All
// repositories must share one password, and without those hosts the passwords cannot be compared.
func (r *Role) refuseUnverifiedPassword(ctx context.Context, t *runner.Target) error {
	others := slices.DeleteFunc(t.Group(group), func(p runner.Peer) bool { return p.Name == t.Host.Name })
	missing := t.Unreached(others)
	if len(missing) < len(others) || len(missing) == 0 {
		return nil
	}
	own := r.backupTargets(t.View)[0]
	if created, err := own.isInitialized(ctx, t, r.repoLocation(own)); err != nil || created {
		return err
	}
	return runner.Refusing("pgrun cannot verify that pgbackrest.cipher_pass matches the other repositories").
		Because("%s is new, but %s", own, t.ExplainLeftOut(missing...)).
		Next("run again when all backup hosts can be reached, without --limit").
		Next("or take a backup host that is lost out of the inventory")
}

// refusePasswordChange refuses an encryption password other than the one that a repository was created with. With the
// new password, no host could archive to the repository or read it.
func (r *Role) refusePasswordChange(ctx context.Context, t *runner.Target) error {
	text, err := t.ReadFile(ctx, layoutOf(t.View).Config(), modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || passwordIn(string(text)) == r.cipherPassword() {
		return err
	}
	for _, p := range r.backupTargets(t.View) {
		if strings.Contains(string(text), "\n"+p.optionKey("host")+"=") {
			continue // the repository was on another host until now, and so was its password
		}
		created, err := p.isInitialized(ctx, t, r.repoLocation(p))
		if err != nil {
			return err
		}
		if created {
			return r.refuseUnlessWrong(ctx, t, p)
		}
	}
	return r.refuseIfReadable(ctx, t, string(text))
}

// refuseUnlessWrong refuses a change of the encryption password. It allows the change if the old password fails to
// decrypt the repository, so that the operator can correct a wrong password.
func (r *Role) refuseUnlessWrong(ctx context.Context, t *runner.Target, p repository) error {
	if _, err := repo.Read(ctx, t, repo.Of(t.View)); runner.IsRefused(err) {
		return nil
	}
	return passwordChangeError(t, p, ", remove "+p.markerPath()+" on that host")
}

// passwordChangeError returns the refusal for a changed encryption password. The refusal suggests moving unneeded
// backups away; the last argument is appended to that suggestion.
func passwordChangeError(t *runner.Target, p repository, also string) error {
	return runner.Refusing("pgbackrest.cipher_pass and encrypt cannot change").
		Because("%s could no longer be read", p).
		Next("restore the previous values, which are in %s on %s", layoutOf(t.View).Config(), t.Host.Name).
		Next("or, if the old backups are no longer needed, move them away%s, and run again", also)
}

// cipherPassword returns the password of the repositories, or "" if they are not encrypted.
func (r *Role) cipherPassword() string {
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

// A repository in S3 or in a shared directory is opened by several hosts, each with the password from its own
// configuration. Only the hosts that have written a backup to it have its marker file, and --limit may exclude those
// hosts. A host without the marker therefore queries the repository directly. A repository on a backup host is opened
// by that host only.

// sharedRepos returns the repositories that both this host and other hosts open directly.
func (r *Role) sharedRepos(v *runner.View) []repository {
	return slices.DeleteFunc(r.allRepos(v), func(p repository) bool {
		return p.host.Name != "" || !v.Host.In("postgres")
	})
}

// refuseIfReadable refuses a new encryption password if the old one, which is still in the configuration file, decrypts
// a repository that other hosts also use.
func (r *Role) refuseIfReadable(ctx context.Context, t *runner.Target, configuration string) error {
	for _, p := range r.sharedRepos(t.View) {
		number := r.repoNumberIn(configuration, p)
		if number == 0 {
			continue // the repository is new or has moved
		}
		state, err := readRepoState(ctx, t, number)
		switch {
		case runner.IsRefused(err) || err == nil && state.Empty(): // the old password decrypts nothing
		case err == nil:
			return passwordChangeError(t, p, "")
		default: // this may be the last copy of the password
			return runner.Refusing("pgbackrest.cipher_pass or pgbackrest.encrypt has changed").
				Because("pgrun cannot check whether %s would still be readable, because it does not respond (%v)", p, err).
				Next("run again when the repository responds").
				Next("or restore the previous values, which are in %s on %s", layoutOf(t.View).Config(), t.Host.Name).
				Next("or, if the previous values are wrong or the backups are no longer needed, move that file away, and run again")
		}
	}
	return nil
}

// refuseUnreadable refuses an encryption password that cannot decrypt an existing repository. pgBackRest must be
// installed.
func (r *Role) refuseUnreadable(ctx context.Context, t *runner.Target) error {
	// If all hosts are in the run, the existing ones notice a changed password themselves.
	if t.Check || len(t.LeftOut) == 0 {
		return nil
	}
	opened := r.sharedRepos(t.View)
	if t.Host.In(group) {
		opened = r.backupTargets(t.View)
	}
	for _, p := range opened {
		if _, err := readRepoState(ctx, t, p.number); runner.IsRefused(err) {
			return err
		}
	}
	return nil
}

// readRepoState returns the state of the repository with this number in the current configuration.
func readRepoState(ctx context.Context, t *runner.Target, number int) (repo.State, error) {
	has, err := repo.Read(ctx, t, repo.Of(t.View))
	if state := has.Of(number); state.Number == number {
		return state, state.Err()
	}
	return repo.State{}, err
}

// repoNumberIn returns the number (the N of repoN) that a configuration gives to p's location, or 0 if there is none.
func (r *Role) repoNumberIn(configuration string, p repository) int {
	for p.number = 1; p.number <= 256; p.number++ { // pgBackRest's maximum
		place := p.optionKey("path") + "=" + r.SharedFolder + "\n"
		if p.s3 {
			place = p.optionKey("path") + "=" + r.S3.repoPath() + "\n" + p.optionKey("s3-bucket") + "=" + r.S3.Bucket + "\n"
		}
		if strings.Contains(configuration, "\n"+place) {
			return p.number
		}
	}
	return 0
}
