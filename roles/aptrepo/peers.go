package aptrepo

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/newhost"
	"github.com/pgrun/pgrun/runner"
)

// listsAge is so short that only package lists which this run has fetched qualify.
const listsAge = 30 * time.Second

// versionsOf is the variable of site.yml that names the source of a future clone.
func versionsOf() runner.Variable {
	return runner.Variable{Name: "versions_of", Form: "CLUSTER", Source: true,
		What: "the cluster whose package versions a new cluster gets, such as the source of a clone"}
}

// prepareUpgrade gives all hosts the inventory's source. site.yml cannot, if it refuses a new host that has it already.
func (r *Role) prepareUpgrade(ctx context.Context, t *runner.Target) error {
	if err := r.ensureSource(ctx, t); err != nil {
		return err
	}
	return t.Ensure(ctx, apt.Lists{MaxAge: listsAge})
}

// showHeld reports the version of each package on hold.
func showHeld(ctx context.Context, o *runner.Observer) (answer queries.ByName, _ error) {
	installed, err := apt.InstalledPackages(ctx, o)
	answer = queries.ByName{}
	for key, p := range installed {
		if key == p.Name && p.Selection == "hold" && p.Installed() {
			answer[p.Name] = p.Version
		}
	}
	return answer, err
}

// comparePeers prepares a host for packages that its peers have already. It sets up the source, since the checks of
// other roles need apt's versions, and warns of those that will differ.
func (r *Role) comparePeers(ctx context.Context, t *runner.Target) error {
	names, err := listAwaited(ctx, t.Observer)
	if err != nil || len(names) == 0 {
		return err
	}
	if !t.Tagged && !t.Check { // with tags, the role may be skipped; check mode lists the change with the role's others
		if err := r.ensureSource(ctx, t); err != nil {
			return err
		}
	}
	if err := t.Ensure(ctx, tryFreshLists()); err != nil {
		return err
	}
	for _, name := range names {
		if err := judgeVersion(ctx, t, name); err != nil {
			return err
		}
	}
	return nil
}

// listAwaited returns the packages that this run will put on hold, and that peers have.
func listAwaited(ctx context.Context, o *runner.Observer) ([]string, error) {
	installed, err := apt.InstalledPackages(ctx, o)
	isNew := func(c runner.Claims) bool { return len(c.Packages) > 0 && installed[c.Packages[0]].Selection != "hold" }
	if err != nil || !slices.ContainsFunc(o.Host.Claims, isNew) {
		return nil, err
	}
	list, _ := o.Installations(ctx) // a later check reports a role's refusal
	var names []string
	for _, m := range list {
		if packages, ok := m.(apt.Packages); ok && packages.Hold {
			names = append(names, slices.DeleteFunc(slices.Clone(packages.Names), func(name string) bool {
				return packages.Versions[name] != "" // the inventory decides
			})...)
		}
	}
	return newhost.ListAwaited(ctx, o, slices.Compact(slices.Sorted(slices.Values(names)))...)
}

// tryFreshLists fetches the package lists if it can: a host without a network may have its packages in apt's cache.
func tryFreshLists() modules.Module {
	lists := apt.Lists{MaxAge: listsAge}
	return modules.Func{Name: lists.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		change, err := lists.Check(ctx, r)
		if change != nil {
			update := change.Apply
			change.Apply = func(ctx context.Context, h modules.Host) error {
				_ = update(ctx, h) // an installation that needs the lists reports the error
				return context.Cause(ctx)
			}
		}
		return change, err
	}}
}

// judgeVersion warns if a package will differ from the peers'. It refuses a member whose PostgreSQL or extension would
// be older than that of all others.
func judgeVersion(ctx context.Context, t *runner.Target, name string) error {
	next, err := newhost.PredictVersion(ctx, t.Observer, name, Offered)
	if err != nil {
		return err
	}
	models := next.Peers.Models(name)
	differing := next.ListDiffering(models)
	if len(differing) == 0 {
		return nil
	}
	members := slices.DeleteFunc(models, func(a queries.Listing) bool {
		return !slices.Contains(runner.Names(t.Group("postgres")), a.Host)
	})
	isServer := strings.HasPrefix(name, "postgresql-") && !strings.HasPrefix(name, "postgresql-client-")
	isMatched := slices.ContainsFunc(members, func(a queries.Listing) bool { return !next.IsSourceBehind(a) })
	if isServer && t.Host.In("postgres") && !next.IsInstalled && len(members) > 0 && !isMatched {
		return next.RefuseSource(members[0], "an older release may be unable to use the data of a newer one")
	}
	advice := "rolling-upgrade.yml gives all hosts the newest"
	if next.IsSourceBehind(differing[0]) {
		advice = next.AdviseOnSource(differing[0]) + "; then " + advice
	}
	t.Warn("%s: %s", next.Describe(differing[0]), advice)
	return nil
}
