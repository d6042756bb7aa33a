package maintenance

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/indexcheck"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/handover"
	"github.com/pgrun/pgrun/roles/internal/member/outage"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/internal/postgres/pgserver"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

func downloadDue(ctx context.Context, o *runner.Observer) (string, error) {
	versions, err := apt.Offers(ctx, o, packageNames(o.View)...)
	if err != nil {
		return "", err
	}
	return strings.Join(software{packages: versions}.listOutdated(), ", "), nil
}

func upgradeDue(ctx context.Context, o *runner.Observer) (string, error) {
	s, err := readSoftware(ctx, o)
	if err != nil {
		return "", err
	}
	if list := s.listOutdated(); len(list) > 0 {
		return strings.Join(list, ", "), nil
	}
	patroni, server, err := s.findStale()
	return cmp.Or(patroni, server), err
}

// availableVersions returns apt's candidate versions. The members compare them before an upgrade, because all members
// must install the same versions.
func availableVersions(ctx context.Context, o *runner.Observer) (map[string]string, error) {
	return apt.UpstreamCandidates(ctx, o, packageNames(o.View)...)
}

// downloadPackages implements the "download" action. It fetches the packages in advance, so that a mirror failure
// cannot stop an upgrade midway.
func downloadPackages(ctx context.Context, t *runner.Target) error {
	if err := t.Ensure(ctx, apt.Packages{Names: packageNames(t.View), Latest: true, Fetch: true}); err != nil {
		return err
	}
	return refuseDroppedFiles(ctx, t)
}

// runUpgrade implements the "upgrade" action. It installs the newer packages, which does not affect running processes,
// and then restarts the programs that were upgraded.
func (w Work) runUpgrade(ctx context.Context, t *runner.Target, out *outage.Outage) error {
	c, err := rest.Of(t.Host).Cluster(ctx, t)
	if err != nil {
		return err
	}
	before, err := readSoftware(ctx, t.Observer)
	if err != nil {
		return err
	}
	// The leader switches over before its packages change, so that any failure happens on a replica.
	if c.Leader() == t.Host.Name && !isOnlyCandidate(t.Observer, c) {
		choice := health.Successor{Suitable: before.upgradedFilter(), Then: predictRestarted(t)}
		if t.Check {
			choice.Suitable = nil // the others would be upgraded by then
		}
		if err := w.switchLeader(ctx, t, out, choice); err != nil {
			return err
		}
	}
	install := runner.Section[*postgres.Role](t.View).Install(member.Major(t.View))
	install.Names, install.Services, install.Latest = packageNames(t.View), member.Packages().Services, true
	if err := t.Ensure(ctx, install); err != nil {
		return err
	}
	if err := w.announceUpgrade(ctx, t, out, before, c.Leader() == t.Host.Name); err != nil {
		return err
	}
	if err := w.restartIfStale(ctx, t, out); err != nil || t.Check {
		return err
	}
	after, err := rest.Of(t.Host).Node(ctx, t)
	if err != nil {
		return err
	}
	out.ReportFields(t, describeUpgrade(before.node, after), values.Fields{
		"from_version": rest.VersionText(before.node.ServerVersion), "to_version": rest.VersionText(after.ServerVersion),
	})
	return nil
}

// closeUpgrade implements the "close" action. Only now does the primary run the new version, which may reject indexes
// that the previous one built. Every run checks them, because an earlier run may have ended before this step.
func (w Work) closeUpgrade(ctx context.Context, t *runner.Target) error {
	if err := w.verifyUpgrade(ctx, t); err != nil {
		return err
	}
	if !rest.Of(t.Host).TakesWrites(ctx, t) {
		return nil
	}
	return t.Ensure(ctx, indexcheck.Step(member.Server(t.View), t.Warn))
}

// announceUpgrade reports, in check mode, the impact on clients. Upgrading a program that is not running terminates no
// session.
func (w Work) announceUpgrade(
	ctx context.Context, t *runner.Target, out *outage.Outage, before software, isLeader bool,
) error {
	if !t.Check || out.Successor == "" && before.upgradedFilter()(before.node) {
		return nil
	}
	if isLeader && out.Successor == "" {
		if err := out.PrepareRestart(ctx, t); err != nil {
			return err
		}
	}
	why, err := upgradeDue(ctx, t.Observer)
	if err != nil {
		return err
	}
	return out.TellPlan(ctx, t, "upgraded", why, isLeader)
}

func describeUpgrade(before, after rest.Node) string {
	var done []string
	if before.ServerVersion != after.ServerVersion {
		done = append(done, "PostgreSQL "+rest.VersionText(before.ServerVersion)+" -> "+rest.VersionText(after.ServerVersion))
	}
	if before.Patroni.Version != after.Patroni.Version {
		done = append(done, "Patroni "+before.Patroni.Version+" -> "+after.Patroni.Version)
	}
	if len(done) == 0 {
		return "packages updated, running versions unchanged"
	}
	return strings.Join(done, ", ")
}

func (w Work) restartIfStale(ctx context.Context, t *runner.Target, out *outage.Outage) error {
	var after software
	known, err := t.Known(ctx, "installed and running versions", func(ctx context.Context) (err error) {
		after, err = readSoftware(ctx, t.Observer)
		return err
	})
	if err != nil || !known || t.Check {
		return err
	}
	patroni, server, err := after.findStale()
	if err != nil {
		return err
	}
	if patroni != "" || server != "" {
		backup := handover.WaitForBackup(member.Server(t.View)) // one may have begun during the installation
		if err := waitThenCheck(ctx, t, w.checkHealthyAndIdle, backup); err != nil {
			return err
		}
		if err := w.restartMember(ctx, t, out, patroni != "",
			health.Successor{Suitable: after.upgradedFilter()}); err != nil {
			return err
		}
	}
	return t.Ensure(ctx, untilUpToDate(t))
}

// Bounded: the member has restarted and rejoined.
func untilUpToDate(t *runner.Target) modules.Module {
	return modules.Until{Name: "the installed versions are running", Deadline: member.Settle,
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			s, err := readSoftware(ctx, &runner.Observer{View: t.View, Reader: reader, Facts: t.Facts, Controller: t.Controller})
			if err != nil {
				return "", err
			}
			patroni, server, err := s.findStale()
			return cmp.Or(patroni, server), err
		}}
}

// software holds the installed, available and running versions of a member's programs.
type software struct {
	packages map[string]apt.Offer
	server   string // name of the server's package
	node     rest.Node
}

func packageNames(v *runner.View) []string {
	return append(runner.Section[*postgres.Role](v).PackageNames(member.Major(v)), member.Packages().Names...)
}

func readSoftware(ctx context.Context, o *runner.Observer) (software, error) {
	names := packageNames(o.View)
	versions, err := apt.Offers(ctx, o, names...)
	if err != nil {
		return software{}, err
	}
	node, err := rest.Of(o.Host).Node(ctx, o)
	return software{packages: versions, server: names[0], node: node}, err
}

func (s software) listOutdated() []string {
	var list []string
	for _, name := range member.SortedNames(s.packages) {
		if v := s.packages[name]; v.Upgradable() {
			list = append(list, fmt.Sprintf("%s %s -> %s", name, v.Installed, v.Candidate))
		}
	}
	return list
}

// findStale describes the programs whose running version differs from the installed one. A new package does not affect
// a running server.
func (s software) findStale() (patroni, server string, err error) {
	if installed := versions.Upstream(s.packages["patroni"].Installed); installed != s.node.Patroni.Version {
		patroni = fmt.Sprintf("Patroni %s is installed but %s is running", installed, s.node.Patroni.Version)
	}
	installed, err := pgserver.VersionNumber(s.packages[s.server].Installed)
	if err != nil {
		return "", "", err
	}
	if s.node.ServerVersion != installed {
		server = fmt.Sprintf("PostgreSQL %s is installed but %s is running", rest.VersionText(installed),
			rest.VersionText(s.node.ServerVersion))
	}
	return patroni, server, nil
}

// upgradedFilter returns a function that reports whether another member already runs the newest versions available on
// this host. While versions are mixed, a leader switches over only to an upgraded member.
func (s software) upgradedFilter() func(rest.Node) bool {
	newest := func(name string) string { return cmp.Or(s.packages[name].Candidate, s.packages[name].Installed) }
	version, err := pgserver.VersionNumber(newest(s.server))
	return func(n rest.Node) bool {
		return err == nil && n.ServerVersion >= version && n.Patroni.Version == versions.Upstream(newest("patroni"))
	}
}

// Behind returns a fault for each program on this host whose running version differs from the installed one.
func Behind(ctx context.Context, o *runner.Observer, node rest.Node) ([]runner.Finding, error) {
	installed, err := apt.InstalledPackages(ctx, o)
	if err != nil {
		return nil, err
	}
	s := software{packages: map[string]apt.Offer{}, server: packageNames(o.View)[0], node: node}
	for _, name := range packageNames(o.View) {
		s.packages[name] = apt.Offer{Installed: installed[name].Version}
	}
	return s.staleFaults(advice.Run("rolling-upgrade.yml"))
}

// staleFaults returns the results of findStale, each with the advice appended.
func (s software) staleFaults(cure advice.Text) (faults []runner.Finding, err error) {
	patroni, server, err := s.findStale()
	for _, stale := range []struct{ name, text string }{{"Patroni", patroni}, {"PostgreSQL", server}} {
		if stale.text != "" {
			faults = append(faults, runner.Finding{Code: fault.RestartNeeded, Object: stale.name}.Cure(stale.text, cure))
		}
	}
	return faults, err
}
