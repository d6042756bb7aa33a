package pgbackrest

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// choosePassword returns the password of a repository that this host opens itself. A database host needs none for a
// backup host's repository: pgBackRest gets it from there.
func (r *Role) choosePassword(p repository) config.Secret {
	switch {
	case !r.Encrypt:
		return config.Secret{}
	case p.s3 && r.S3.CipherPass.IsSet():
		return r.S3.CipherPass
	}
	return r.CipherPass
}

// refuseUnverifiedPassword refuses to create a repository if no other backup host is in the run. Only those hosts
// notice an inventory with wrong secrets, whose password the new repository would keep.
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
	return runner.Refusing("pgrun cannot verify that the inventory has the passwords of the other repositories").
		Because("%s is new, but %s", own, t.ExplainLeftOut(missing...)).
		Next("run again when all backup hosts can be reached, without --limit").
		Next("or take a backup host that is lost out of the inventory")
}

// refusePasswordChange refuses an encryption password other than the one that a repository was created with. With the
// new password, no host could archive to the repository or read it.
func (r *Role) refusePasswordChange(ctx context.Context, t *runner.Target) error {
	text, err := modules.ReadText(ctx, t, layoutOf(t.View).Config())
	if err != nil {
		return err
	}
	for _, p := range r.listOpenedRepos(t.View) {
		p.number = r.repoNumberIn(text, p) // 0 if the repository is new to this host, or has moved
		if p.number == 0 || p.findOption(text, "cipher-pass") == r.choosePassword(p).Reveal() {
			continue
		}
		if err := r.refuseUnlessWrong(ctx, t, p); err != nil {
			return err
		}
	}
	return nil
}

// refuseUnlessWrong refuses a change of the encryption password. It allows the change if the old password fails to
// decrypt the repository, so that the operator can correct a wrong password. p has its number in the present file.
func (r *Role) refuseUnlessWrong(ctx context.Context, t *runner.Target, p repository) error {
	created, err := p.isInitialized(ctx, t, r.repoLocation(p))
	if err != nil {
		return err
	}
	if !created || !r.takesBackups(t.View) {
		return refuseIfReadable(ctx, t, p)
	}
	if _, err := readRepoState(ctx, t, p.number); runner.IsRefused(err) {
		return nil
	}
	return passwordChangeError(t, p, ", remove "+p.markerPath()+" on that host")
}

// passwordChangeError returns the refusal for a changed encryption password. The refusal suggests moving unneeded
// backups away; the last argument is appended to that suggestion.
func passwordChangeError(t *runner.Target, p repository, also string) error {
	key := "pgbackrest.cipher_pass"
	if p.s3 {
		key = "pgbackrest.s3.cipher_pass"
	} else if p.host.Name != "" {
		key += " of the host " + p.host.Name
	}
	return runner.Refusing("pgbackrest.cipher_pass and encrypt cannot change for an existing repository").
		Because("%s could no longer be read", p).
		Next("restore the previous values, which are %s in %s on %s", p.optionKey("cipher-*"), layoutOf(t.View).Config(),
			t.Host.Name).
		Next("or keep the previous password in %s, and add a repository with the new one: see "+
			"docs/backups.md#change-the-password", key).
		Next("or, if the old backups are no longer needed, move them away%s, and run again", also)
}

// findOption returns the value of one of the repository's options in a configuration, or "".
func (p repository) findOption(configuration, option string) string {
	_, rest, _ := strings.Cut(configuration, "\n"+p.optionKey(option)+"=")
	value, _, _ := strings.Cut(rest, "\n")
	return value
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

// listOpenedRepos returns the repositories whose passwords are in this host's configuration.
func (r *Role) listOpenedRepos(v *runner.View) []repository {
	if v.Host.In(group) {
		return r.backupTargets(v)
	}
	return r.sharedRepos(v)
}

// refuseIfReadable refuses a new encryption password if the old one, which is still in the configuration file, decrypts
// the repository.
func refuseIfReadable(ctx context.Context, t *runner.Target, p repository) error {
	state, err := readRepoState(ctx, t, p.number)
	switch {
	case runner.IsRefused(err) || err == nil && state.Empty(): // the old password decrypts nothing
		return nil
	case err == nil:
		return passwordChangeError(t, p, "")
	}
	// This may be the last copy of the password.
	return runner.Refusing("pgbackrest.cipher_pass or pgbackrest.encrypt has changed").
		Because("pgrun cannot check whether %s would still be readable, because it does not respond (%v)", p, err).
		Next("run again when the repository responds").
		Next("or restore the previous values, which are in %s on %s", layoutOf(t.View).Config(), t.Host.Name).
		Next("or, if the previous values are wrong or the backups are no longer needed, move that file away, and run again")
}

// refuseUnreadable refuses an encryption password that cannot decrypt an existing repository. pgBackRest must be
// installed.
func (r *Role) refuseUnreadable(ctx context.Context, t *runner.Target) error {
	// If all hosts are in the run, the existing ones notice a changed password themselves.
	if t.Check || len(t.LeftOut) == 0 {
		return nil
	}
	for _, p := range r.listOpenedRepos(t.View) {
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
	path, bucket := r.repoLocation(p), ""
	if p.s3 {
		path, bucket = r.S3.repoPath(), r.S3.Bucket
	}
	for p.number = 1; p.number <= 256; p.number++ { // pgBackRest's maximum
		if p.findOption(configuration, "path") == path && p.findOption(configuration, "s3-bucket") == bucket {
			return p.number
		}
	}
	return 0
}
