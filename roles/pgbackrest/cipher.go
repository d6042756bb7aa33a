package pgbackrest

import (
	"context"
	"errors"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

// passwordLine has the password in a configuration. It is the same for all repositories.
var passwordLine = regexp.MustCompile(`(?m)^repo[0-9]+-cipher-pass=(.*)$`)

// check is the action check: it refuses what would end an archive, before anything is changed.
func (r *Role) check(ctx context.Context, t *runner.Target) error {
	if err := r.S3.refuseInstalled(ctx, t.Observer); err != nil {
		return err
	}
	if t.Host.In(group) {
		if err := refuseShared(ctx, t); err != nil {
			return err
		}
		if err := refuseUnknownGuests(ctx, t); err != nil {
			return err
		}
		if err := r.refuseAlone(ctx, t); err != nil {
			return err
		}
	}
	if err := r.refuseHost(ctx, t); err != nil {
		return err
	}
	return r.refuseAnotherPassword(ctx, t)
}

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
	return runner.Refuse("%s is new, and this run leaves out %s, which knows whether pgbackrest.cipher_pass is that of the other repositories: run again without --limit", own, strings.Join(left, ", "))
}

// refuseLoss protects a repository and a configuration that are still needed.
// Apply calls it because a playbook may leave out the action check.
func (r *Role) refuseLoss(ctx context.Context, t *runner.Target) error {
	if err := r.refuseUnmounted(ctx, t); err != nil {
		return err
	}
	if err := r.refuseOpenParents(ctx, t); err != nil {
		return err
	}
	if err := refuseForeign(ctx, t.Observer); err != nil {
		return err
	}
	return r.refuseAnotherPassword(ctx, t)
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
	return runner.Refuse("pgbackrest.cipher_pass and encrypt cannot change: %s could no longer be read. Restore the former values, which are in %s on %s. If the old backups are not needed any more, move them away, remove %s on that host, and run again",
		p, layoutOf(t.View).Config(), t.Host.Name, p.markPath())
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
