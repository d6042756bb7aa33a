package etcd

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/aptrepo"
	"github.com/pgrun/pgrun/runner"
)

const serverPackage = "etcd-server"

// release is a version of etcd; the zero value is an unknown one.
type release struct{ major, minor, patch int }

func releaseOf(version string) release {
	if _, rest, ok := strings.Cut(version, ":"); ok { // Debian's epoch
		version = rest
	}
	var r release
	if n, _ := fmt.Sscanf(version, "%d.%d.%d", &r.major, &r.minor, &r.patch); n < 2 {
		return release{} // not installed yet, or numbered otherwise
	}
	return r
}

func (r release) compare(other release) int {
	return cmp.Or(cmp.Compare(r.major, other.major), cmp.Compare(r.minor, other.minor), cmp.Compare(r.patch, other.patch))
}

func (r release) known() bool { return r != release{} }

// newerEtcd says how to get an etcd that will do.
func newerEtcd(tooOld *runner.Refusal) *runner.Refusal {
	return tooOld.Because("pgrun needs 3.4 or later, and apt.postgresql.org has no etcd").
		Next("give the group etcd hosts with Debian 12 or 13 or Ubuntu 24.04; the other groups may stay where they are").
		Next("or set apt_repo to a mirror or a folder with a newer etcd-server and etcd-client").
		Next("or, if a source of the host has them already, run `apt-get update` there")
}

// refuseOldVersion refuses versions without learners and without the JSON gateway under
// /v3: the one that is installed, or else the one that would be.
func refuseOldVersion(ctx context.Context, o *runner.Observer) error {
	version, err := apt.InstalledVersion(ctx, o, serverPackage)
	switch {
	case err != nil:
		return err
	case tooOld(version):
		return newerEtcd(runner.Refusing("etcd %s is too old on %s", version, o.Host.Name)).
			Next("if this host stays in the group, remove that etcd first: " +
				"`apt-get remove --allow-change-held-packages etcd-server etcd-client`")
	case version != "":
		return nil
	}
	if version, err = coming(ctx, o); err != nil || !tooOld(version) {
		return err
	}
	return newerEtcd(runner.Refusing("etcd %s is too old, and apt has no newer one for %s", version, o.Host.Name))
}

// coming returns the version that apt would install, "" if that is not known yet.
func coming(ctx context.Context, o *runner.Observer) (string, error) {
	if awaited, err := aptrepo.Awaited(ctx, o); err != nil || awaited {
		return "", err
	}
	candidates, err := apt.Candidates(ctx, o, serverPackage)
	if err != nil { // the installation tells of apt's trouble, which apt_repo may still mend
		return "", context.Cause(ctx)
	}
	if candidates[serverPackage] == "" && o.Facts.OS == "ubuntu" && o.Facts.Version == "22.04" {
		return "3.3.25", nil // an image without lists: this is what they will offer
	}
	return candidates[serverPackage], nil
}

func tooOld(version string) bool {
	r := releaseOf(version)
	return r.known() && r.compare(release{3, 4, 0}) < 0
}

// refuseCandidate refuses an upgrade to the version that apt offers, if the cluster
// cannot take it.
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
	if next := releaseOf(candidate); next.known() && next.compare(releaseOf(installed)) < 0 {
		return runner.Refuse("etcd: apt offers %s on %s, where %s is installed, and etcd does not go back: let apt_repo offer the version that is installed", candidate, m.me.Name, installed)
	}
	c, err := m.inspect(ctx, o.Get)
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

// refuseVersion refuses a version that cannot run beside those of the members. Etcd goes
// up one minor version at a time, on all members before the next one, and never back.
// 3.6 brings removed members back if the data comes from a 3.5 before 3.5.26.
func (c *cluster) refuseVersion(host, version string) error {
	next := releaseOf(version)
	if !next.known() {
		return nil
	}
	who, oldest := c.oldest()
	runs := fmt.Sprintf("%d.%d.%d", oldest.major, oldest.minor, oldest.patch)
	beside := runner.Refusing("etcd: %s on %s cannot run beside %s on %s", version, host, runs, who)
	const offers = "(`apt-cache madison " + serverPackage + "` lists what there is)"
	switch {
	case !oldest.known():
		return nil
	case next.major != oldest.major || next.minor > oldest.minor+1:
		return beside.Because("etcd goes up one minor version at a time").
			Next("let apt_repo offer %d.%d first %s", oldest.major, oldest.minor+1, offers)
	case next.minor < oldest.minor:
		return beside.Because("etcd does not go back").Next("let apt_repo offer %d.%d there", oldest.major, oldest.minor)
	case next.minor == 6 && oldest.minor == 5 && oldest.patch < 26:
		return runner.Refusing("etcd: %s on %s has to wait", version, host).
			Because("3.6 brings removed members back to life from data of a 3.5 before 3.5.26, and %s runs %s", who, runs).
			Next("let apt_repo offer 3.5.26 or later first %s", offers)
	}
	return nil
}

func (c *cluster) oldest() (who string, oldest release) {
	for _, l := range c.listed {
		s, ok := c.status[l.ID]
		if r := releaseOf(s.Version); ok && r.known() && (!oldest.known() || r.compare(oldest) < 0) {
			who, oldest = nameOf(l), r
		}
	}
	return who, oldest
}
