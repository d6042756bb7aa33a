package etcd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/aptrepo"
	"github.com/pgrun/pgrun/roles/internal/newhost"
	"github.com/pgrun/pgrun/runner"
)

const serverPackage = "etcd-server"

// release is an etcd version. The zero value means unknown.
type release struct{ major, minor, patch int }

func parseRelease(version string) release {
	if _, rest, ok := strings.Cut(version, ":"); ok { // Debian's epoch
		version = rest
	}
	var r release
	if n, _ := fmt.Sscanf(version, "%d.%d.%d", &r.major, &r.minor, &r.patch); n < 2 {
		return release{} // not installed yet, or another version scheme
	}
	return r
}

func (r release) compare(other release) int {
	return cmp.Or(cmp.Compare(r.major, other.major), cmp.Compare(r.minor, other.minor), cmp.Compare(r.patch, other.patch))
}

func (r release) isKnown() bool { return r != release{} }

// addUpgradeAdvice extends a refusal with advice on how to get a supported etcd version.
func addUpgradeAdvice(tooOld *advice.Problem) *advice.Problem {
	return tooOld.Because("pgrun needs 3.4 or later, and apt.postgresql.org has no etcd").
		Next("use Debian 12 or 13 or Ubuntu 24.04 or 26.04 for the hosts in the group etcd (other groups need no change)").
		Next("or set apt_repo to a mirror or a directory with a newer etcd-server and etcd-client").
		Next("or, if one of the host's apt sources already has them, log in there and run `apt-get update`")
}

// refuseOldVersion rejects versions that lack learners and the JSON gateway under /v3. It checks the installed version,
// or else apt's candidate.
func refuseOldVersion(ctx context.Context, o *runner.Observer) error {
	version, err := apt.InstalledVersion(ctx, o, serverPackage)
	switch {
	case err != nil:
		return err
	case isTooOld(version):
		return addUpgradeAdvice(runner.Refusing("etcd %s is too old on %s", version, o.Host.Name)).
			Next("if this host stays in the group, remove that etcd first: " +
				"`apt-get remove --allow-change-held-packages etcd-server etcd-client`")
	case version != "":
		return nil
	}
	if version, err = candidateVersion(ctx, o); err != nil || !isTooOld(version) {
		return err
	}
	return addUpgradeAdvice(runner.Refusing("etcd %s is too old, and apt has no newer one for %s", version, o.Host.Name))
}

// candidateVersion returns the version that apt would install, or "" if that is not known yet.
func candidateVersion(ctx context.Context, o *runner.Observer) (string, error) {
	if awaited, err := aptrepo.Awaited(ctx, o); err != nil || awaited {
		return "", err
	}
	candidates, err := apt.Candidates(ctx, o, serverPackage)
	if err != nil { // the installation step reports apt errors, and apt_repo may still fix them
		return "", context.Cause(ctx)
	}
	if candidates[serverPackage] == "" && o.Facts.OS == "ubuntu" && o.Facts.Version == "22.04" {
		return "3.3.25", nil // the image has no package lists yet; once fetched, they offer this version
	}
	return candidates[serverPackage], nil
}

func isTooOld(version string) bool {
	r := parseRelease(version)
	return r.isKnown() && r.compare(release{3, 4, 0}) < 0
}

// refuseCandidate refuses an upgrade to apt's candidate version if that is incompatible with the cluster.
func (m *member) refuseCandidate(ctx context.Context, o *runner.Observer) error {
	installed, err := apt.InstalledVersion(ctx, o, serverPackage)
	if err != nil {
		return err
	}
	candidates, err := apt.Candidates(ctx, o, serverPackage)
	if err != nil {
		return err
	}
	candidate := candidates[serverPackage]
	if candidate == installed {
		return nil
	}
	if next := parseRelease(candidate); next.isKnown() && next.compare(parseRelease(installed)) < 0 {
		return runner.Refusing("etcd cannot be downgraded").
			Because("apt offers %s on %s, where %s is installed", candidate, m.me.Name, installed).
			Next("make apt_repo offer the version that is installed")
	}
	c, err := m.inspectCluster(ctx, o.Get)
	if err != nil {
		return err
	}
	return c.refuseVersion(m.me.Name, candidate)
}

func (m *member) refuseInstalled(ctx context.Context, r modules.Reader, c *cluster) error {
	version, err := apt.InstalledVersion(ctx, r, serverPackage)
	if err != nil {
		return err
	}
	return c.refuseVersion(m.me.Name, version)
}

// refuseVersion rejects a version that is incompatible with the versions that the members run. etcd cannot be
// downgraded, and all members must reach one minor version before any moves to the next. In addition, etcd 3.6
// resurrects removed members if its data was written by a 3.5 release older than 3.5.26.
func (c *cluster) refuseVersion(host, version string) error {
	who, oldest := c.oldestRelease()
	return refuseBeside(host, version, who, oldest)
}

// refuseNewHost applies the rules of refuseVersion to a host without etcd, before anything is installed.
func refuseNewHost(ctx context.Context, o *runner.Observer) error {
	next, err := newhost.PredictVersion(ctx, o, serverPackage, aptrepo.Offered)
	if err != nil {
		return err
	}
	members := next.Peers.Own().Holding(serverPackage)
	members = slices.DeleteFunc(members, func(a queries.Listing) bool {
		return !slices.Contains(runner.Names(o.Group(Name)), a.Host) // a former member keeps its packages
	})
	if len(members) == 0 {
		return nil
	}
	releaseOf := func(a queries.Listing) release { return parseRelease(a.Value[serverPackage]) }
	oldest := slices.MinFunc(members, func(a, b queries.Listing) int { return releaseOf(a).compare(releaseOf(b)) })
	return refuseBeside(o.Host.Name, next.Version, oldest.Host, releaseOf(oldest))
}

func refuseBeside(host, version, who string, oldest release) error {
	next := parseRelease(version)
	if !next.isKnown() {
		return nil
	}
	runs := fmt.Sprintf("%d.%d.%d", oldest.major, oldest.minor, oldest.patch)
	beside := runner.Refusing("etcd %s on %s cannot run beside %s on %s", version, host, runs, who)
	const offers = "to list the available versions, run `apt-cache madison " + serverPackage + "`"
	switch {
	case !oldest.isKnown():
		return nil
	case next.major != oldest.major || next.minor > oldest.minor+1:
		return beside.Because("etcd must be upgraded one minor version at a time").
			Next("make apt_repo offer %d.%d first", oldest.major, oldest.minor+1).Next(offers)
	case next.minor < oldest.minor:
		return beside.Because("etcd cannot be downgraded").Next("make apt_repo offer %d.%d there", oldest.major, oldest.minor)
	case next.minor == 6 && oldest.minor == 5 && oldest.patch < 26:
		return runner.Refusing("etcd %s on %s cannot be used yet", version, host).
			Because("3.6 resurrects removed members from data written by a 3.5 release before 3.5.26, and %s runs %s", who,
				runs).
			Next("make apt_repo offer 3.5.26 or later first").Next(offers)
	case next.minor == 7 && oldest.minor == 6 && oldest.patch < 11:
		return beside.Because("a rolling upgrade to 3.7 needs 3.6.11 or later on all members").
			Next("make apt_repo offer 3.6.11 or later first").Next(offers)
	}
	return nil
}

func (c *cluster) oldestRelease() (who string, oldest release) {
	for _, l := range c.listed {
		s, ok := c.status[l.ID]
		if r := parseRelease(s.Version); ok && r.isKnown() && (!oldest.isKnown() || r.compare(oldest) < 0) {
			who, oldest = nameOf(l), r
		}
	}
	return who, oldest
}
