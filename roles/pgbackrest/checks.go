package pgbackrest

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/userdb"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/packaged"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// precheck is a check, with a flag for whether it applies to this host.
type precheck struct {
	applies bool
	check   actionFunc
}

func runPrechecks(ctx context.Context, t *runner.Target, list []precheck) error {
	for _, r := range list {
		if !r.applies {
			continue
		}
		if err := r.check(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

// runPreflight implements the "check" action. It refuses a run that would break WAL archiving, before anything is
// changed.
func (r *Role) runPreflight(ctx context.Context, t *runner.Target) error {
	if err := r.refuseUnknownOptions(ctx, t); err != nil {
		return err
	}
	if err := refuseOtherVersion(ctx, t); err != nil || !r.takesBackups(t.View) && len(r.sharedRepos(t.View)) == 0 {
		return err
	}
	// A run with tags may skip Apply, so it also skips the checks that only Apply needs.
	backups, applied := t.Host.In(group), !t.Tagged
	return runPrechecks(ctx, t, []precheck{
		{true, func(ctx context.Context, t *runner.Target) error { return r.S3.checkInstalledVersion(ctx, t.Observer) }},
		{backups, refuseShared},
		{backups, refuseTakeover},
		{backups, refuseUnknownGuests},
		{backups, r.refuseUnverifiedPassword},
		{applied, r.refuseUnmounted},
		{applied, r.refuseWritableParents},
		{applied && t.Host.Guest(), r.checkGuestInstall},
		{applied && backups, r.checkRepoDir},
		{true, r.refusePasswordChange},
	})
}

// refuseLoss refuses changes that would endanger an existing repository or configuration. Apply calls it because a
// playbook may skip the "check" action.
func (r *Role) refuseLoss(ctx context.Context, t *runner.Target) error {
	return runPrechecks(ctx, t, []precheck{
		{true, r.refuseUnmounted},
		{true, r.refuseWritableParents},
		{true, func(ctx context.Context, t *runner.Target) error { return refuseForeignConfig(ctx, t.Observer) }},
		{t.Host.In(group), refuseTakeover},
		{true, r.refusePasswordChange},
	})
}

// checkRepoDir checks that the repository's directory can be used or created. It changes nothing.
func (r *Role) checkRepoDir(ctx context.Context, t *runner.Target) error {
	accounts, err := userdb.ReadAccounts(ctx, t)
	if err != nil {
		return err
	}
	// A user that does not exist yet may get the UID that owns the directory.
	if slices.ContainsFunc(accounts, func(a userdb.Account) bool { return a.Name == layoutOf(t.View).User() }) {
		if err := r.refuseForeignDir(ctx, t); err != nil {
			return err
		}
	}
	_, err = r.missingBackupDirs(ctx, t)
	return err
}

// checkGuestInstall checks that the packages can be installed on a guest, a host that shares another cluster's machine.
// Guests do not run the apt_repo role, which does this check on other hosts.
func (r *Role) checkGuestInstall(ctx context.Context, t *runner.Target) error {
	if _, err := r.Installation(ctx, t.Observer); err != nil {
		return err
	}
	return packaged.RefuseWithoutOwner(ctx, t.Observer, aptPackages(t.View))
}

// refuseShared refuses a backup host that belongs to another cluster. This cluster's configuration and certificates
// would break that cluster's archiving and backups.
func refuseShared(ctx context.Context, t *runner.Target) error {
	text, err := t.ReadFile(ctx, layoutOf(t.View).restoreTestConfig(), modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	_, known, err := runner.Section[*pki.Role](t.View).Replaced(ctx, t.View, t)
	switch name := stanzaOf(string(text)); {
	case err != nil:
		return err
	case name != t.Cluster:
		return adviseOnOccupiedHost(t.View, runner.Refusing("%s has the backups of the cluster %s", t.Host.Name, name).
			Because("this run would stop that cluster's archiving"))
	case known:
		return nil
	}
	return refuseOtherCA(ctx, t)
}

// refuseOtherCA refuses a backup host that has this cluster's name, but does not trust the inventory's CA. Only the
// database hosts that it serves tell an outdated inventory from a second cluster.
func refuseOtherCA(ctx context.Context, t *runner.Target) error {
	others, err := listOtherMembers(ctx, t)
	if err != nil {
		return err
	}
	if len(others) > 0 {
		return adviseOnOccupiedHost(t.View,
			runner.Refusing("%s has the backups of another cluster named %s", t.Host.Name, t.Cluster).
				Because("that cluster has another CA and other database hosts (%s). This run would stop its archiving",
					strings.Join(others, ", ")))
	}
	trusted := pki.FolderOf(t.View).Authority()
	return runner.Refusing("%s trusts another CA than the one in pki.ca_certificate", t.Host.Name).
		Because("the host's CA is in %s. The inventory may be from before a rotation of the CA, or have a new CA", trusted).
		Next("use the current inventory and its secrets").
		Next("or, to change the CA, set pki.ca_certificate back to the host's CA, and use rotate-ca.yml").
		Next("or, only if this host missed a rotation or all database hosts were reinstalled, rename %s on %s",
			trusted, t.Host.Name)
}

func adviseOnOccupiedHost(v *runner.View, refusal *advice.Problem) error {
	return refusal.Next("use another host, or set cluster.guest_of to share this host").
		Next("or, if that cluster no longer archives to this host, rename %s on %s and run this again. Keep that "+
			"directory, since it has the password of the backups", layoutOf(v).Dir(), v.Host.Name)
}

// refuseUnknownGuests refuses to run if this backup host also serves a second cluster that is missing from the
// inventory. The run could close that cluster's port, or leave that cluster with mismatched pgBackRest versions.
func refuseUnknownGuests(ctx context.Context, t *runner.Target) error {
	if !t.Host.In(group) || t.Host.Guest() {
		return nil
	}
	names, err := t.ReadDir(ctx, "/etc")
	if err != nil {
		return err
	}
	for _, name := range names {
		cluster, guests := strings.CutPrefix(name, "pgbackrest-")
		guest := layout{repo.Client{Suffix: "-" + cluster}}
		if !guests || slices.ContainsFunc(t.Host.Ports(), func(p runner.Port) bool { return p.Unit == guest.serverUnit() }) {
			continue
		}
		if ours, _ := modules.Lookup(ctx, t, guest.restoreTestConfig()); ours == nil { // another program's file or directory
			continue
		}
		unit, err := t.Unit(ctx, guest.serverUnit())
		if err != nil {
			return err
		}
		if unit.Running() {
			return runner.Refusing("%s also keeps the backups of the cluster %s", t.Host.Name, cluster).
				Because("the inventory does not list that cluster, so this run could break its WAL archiving").
				Next("add that cluster to the inventory").
				Next("or, if it no longer archives there, run `sudo systemctl disable --now %s` on %s",
					guest.serverUnit(), t.Host.Name)
		}
	}
	return nil
}

// stanzaOf returns the stanza name in a pgBackRest configuration, that is, the name of its last section.
func stanzaOf(text string) string {
	name, _, _ := strings.Cut(text[strings.LastIndex(text, "\n[")+1:], "]")
	return strings.TrimPrefix(name, "[")
}
