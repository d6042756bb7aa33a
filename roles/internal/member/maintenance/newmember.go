package maintenance

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/newhost"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// maxAdvisedFiles limits the files that get a step of advice of their own.
const maxAdvisedFiles = 3

// showNeededFiles is the action queries.Files. It leaves out what the leader lacks too, such as the library of a
// forgotten function: a new member is no worse for that.
func showNeededFiles(ctx context.Context, o *runner.Observer) (answer queries.ByName, _ error) {
	node, _ := rest.Of(o.Host).Node(ctx, o) // a member that does not respond is not the leader
	if !node.HoldsLock() {
		return answer, nil
	}
	taken, err := census.Take(ctx, o, member.Server(o.View))
	if err != nil {
		return answer, err
	}
	answer, seen := queries.ByName{}, map[string]bool{}
	for _, need := range taken.Needs(member.Major(o.View)) {
		for _, file := range need.Paths {
			if seen[file] {
				continue
			}
			seen[file] = true
			info, err := modules.Lookup(ctx, o, file)
			if err != nil {
				return answer, err
			}
			if info != nil {
				answer[file] = need.Advice
			}
		}
	}
	return answer, nil
}

// RefuseMissingFiles refuses a host without data that lacks a file which the leader's databases use. Such a member
// would stream, get readers and be promoted like any other.
func RefuseMissingFiles(ctx context.Context, t *runner.Target) error {
	hasData, err := storage.HoldsData(ctx, t, member.Server(t.View).Data)
	if err != nil {
		return err
	}
	if hasData {
		return nil
	}
	if _, runs := rest.UsedLocales(ctx, t, t.Group("postgres")); !runs { // the cluster is new
		return nil
	}
	installed, err := apt.InstalledPackages(ctx, t)
	if err != nil {
		return err
	}
	section := runner.Section[*postgres.Role](t.View)
	names := section.PackageNames(member.Major(t.View))
	const step = "files that the databases need"
	switch {
	case t.Local:
		t.Skip(ctx, step, "with --local the leader cannot be queried")
		return nil
	case t.Check && slices.ContainsFunc(names, func(name string) bool { return !installed[name].Installed() }):
		t.Skip(ctx, step, "unknown until the packages are installed")
		return nil
	}
	leader, missing, err := findMissingFiles(ctx, t)
	if err != nil || len(missing) == 0 {
		return err
	}
	peers := versions.ReadPeers(ctx, t.Controller).Own()
	differing := slices.DeleteFunc(slices.Clone(section.Packages), func(name string) bool {
		return !slices.ContainsFunc(peers.Differing(name, installed[name].Version), func(a queries.Listing) bool {
			return a.Host == leader.Host
		})
	})
	return explainMissingFiles(ctx, t, leader, missing, differing)
}

// findMissingFiles returns the leader's answer, and the files in it that this host lacks.
func findMissingFiles(ctx context.Context, t *runner.Target) (leader queries.Listing, missing []string, err error) {
	answers, err := queries.Files.Ask(ctx, t.Controller)
	if err != nil {
		return leader, nil, err
	}
	// Every database has plpgsql, so a leader reports at least one file.
	at := slices.IndexFunc(answers, func(a queries.Listing) bool { return len(a.Value) > 0 })
	if at < 0 {
		for _, a := range answers {
			if a.Unknown != "" { // no refusal: this run may be the one that repairs the cluster
				t.Warn("cannot check that %s has the libraries that the databases need (%s: %s)", t.Host.Name, a.Host,
					a.Unknown)
			}
		}
		return leader, nil, nil
	}
	leader = answers[at]
	for _, file := range member.SortedNames(leader.Value) {
		info, err := modules.Lookup(ctx, t, file)
		if err != nil {
			return leader, nil, err
		}
		if info == nil {
			missing = append(missing, file)
		}
	}
	return leader, missing, nil
}

// explainMissingFiles returns the refusal. differing has the extensions of which the leader has another version.
func explainMissingFiles(ctx context.Context, t *runner.Target, leader queries.Listing, missing, differing []string,
) error {
	refusal := runner.Refusing("%s lacks files that the databases on %s use: %s", t.Host.Name, leader.Host,
		census.List(missing)).
		Because("as a replica it would get readers and could be promoted, but queries that use these files would fail")
	if len(differing) > 0 {
		source := newhost.AdviseOnArchive(t.Observer)
		if bundle.From(ctx) != nil {
			source = "set apt_repo.path to a bundle that has it"
		}
		return refusal.
			Next("%s has another version of %s, so give %s a source with that version; %s", leader.Host,
				strings.Join(differing, " and "), t.Host.Name, source).
			Next("then run `sudo apt-get remove --allow-change-held-packages %s` on %s",
				strings.Join(differing, " "), t.Host.Name).
			Next("then run `pgrun site.yml`").
			Next("or, if a file comes from no package, copy it from %s", leader.Host)
	}
	for _, file := range missing[:min(len(missing), maxAdvisedFiles)] {
		refusal = refusal.Next("%s", leader.Value[file])
	}
	return refusal.Next("copy from %s the files that no package has", leader.Host).Next("then run `pgrun site.yml`")
}
