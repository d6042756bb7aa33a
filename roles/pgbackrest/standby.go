package pgbackrest

import (
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/internal/hostcmd/region"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/regions"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Each of two sides has its own repositories, and fills them while it takes writes. The standby reads the archive of
// the other side where streaming does not bring it the WAL.

// place is where a bucket is. It has no secret.
type place struct{ Bucket, Endpoint, Region, Folder, Style string }

func (s *S3) place() *place {
	if s == nil {
		return nil
	}
	return &place{s.Bucket, s.Endpoint, s.Region, s.Folder, s.Style}
}

// sourceArchive returns the configuration by which a database host reads the other side's archive, and the
// repositories in it. It reads a bucket with its own key and cipher_pass.
func (r *Role) sourceArchive(v *runner.View) (config string, list []archive.Repository) {
	side, f := v.Partner(), &file{}
	members := side.Group("postgres")
	if len(members) == 0 || !v.Host.In("postgres") {
		return "", nil
	}
	f.WriteString(written)
	r.global(f, v, size{processes: 1}, lockDir)
	for _, host := range side.Group(group) {
		if p := (repository{number: len(list) + 1, host: host}); r.answers(v) {
			f.set(p.key("host"), host.Address)
			r.tlsBy(f, v, p.key("host"), told(host).Answers, pki.FolderOf(v).Sides())
			list = append(list, r.forVerbs(p))
		}
	}
	if at := told(members[0]).Bucket; at != nil && r.S3 != nil {
		s3, there, p := *r.S3, *r, repository{number: len(list) + 1, s3: true}
		s3.Bucket, s3.Endpoint, s3.Region, s3.Folder, s3.Style = at.Bucket, at.Endpoint, at.Region, at.Folder, at.Style
		there.S3 = &s3
		there.describe(f, v, p)
		list = append(list, there.forVerbs(p))
	}
	f.section(side.Name)
	f.set("pg1-path", told(v.Host).Data)
	return f.String(), list
}

// sourceFiles has that configuration. One of a former partner goes: it has the password of the backups.
func (r *Role) sourceFiles(ctx context.Context, t *runner.Target) []modules.Module {
	text, _ := r.sourceArchive(t.View)
	if there, _ := modules.Lookup(ctx, t, archive.SourceConfig); text == "" && there == nil || t.Host.Guest() {
		return nil
	}
	private := modules.Attributes{Owner: "root", Group: postgres.Superuser, Mode: 0o640}
	file := modules.File{Path: archive.SourceConfig, Content: text, Absent: text == "", Attributes: private}
	return []modules.Module{file}
}

// clientAuthority returns the file by which this host's service knows its clients.
func clientAuthority(v *runner.View) string {
	if v.Host.In(group) && v.Partner().Name != "" {
		return pki.FolderOf(v).Sides()
	}
	return pki.FolderOf(v).Authority()
}

// onPrimary is the line that keeps a unit from running while the cluster is a standby.
func onPrimary(v *runner.View) string {
	if !cluster.Replicates(v) {
		return ""
	}
	args := append([]string{pki.FolderOf(v).Authority()}, rest.SideURLs(v.Group("postgres"))...)
	return "ExecCondition=" + program.Line(region.Primary(), args...) + "\n"
}

// standsBy reports whether the cluster is a standby, or may be one. With --local, its members may not answer yet.
func standsBy(ctx context.Context, t *runner.Target) (is bool, err error) {
	if !cluster.Replicates(t.View) {
		return false, nil
	}
	if members := t.Group("postgres"); len(t.Unreached(members)) == len(members) && rest.OwnSide(ctx, t, t.View) == nil {
		t.Skip(ctx, "backups", "no member answers, so whether this side takes writes is not known")
		return true, nil
	}
	known := func(ctx context.Context, r modules.Reader) (string, error) {
		all := rest.OwnSide(ctx, r, t.View)
		_, writes := all.Writer()
		if is = all.Standby(); is || writes || t.Check {
			return "", nil
		}
		return "no member leads yet", nil
	}
	if err := t.Ensure(ctx, modules.Until{Name: "the cluster is a primary or a standby", Met: known}); err != nil {
		return false, err
	}
	if is {
		t.Skip(ctx, "backups", "this is a standby cluster, and the side that takes writes has them")
	}
	return is, nil
}

// sincePromotion takes a backup after a change of region: the archive lacks the WAL of the time as a standby.
func (r *Role) sincePromotion(ctx context.Context, t *runner.Target) error {
	writer, _ := rest.OwnSide(ctx, t, t.View).Writer()
	promoted := writer.Side.Own.Promoted
	if promoted == 0 {
		return nil
	}
	has, err := repo.Read(ctx, t, repo.Of(t.View))
	if err != nil {
		return err
	}
	for _, p := range r.filled(t.View) {
		if last, there := has.Last(p.number); there && last.End().Before(time.Unix(promoted, 0)) &&
			!has.Status.Lock.Backup.Held {
			return r.take(ctx, t, "full", false)
		}
	}
	return nil
}

// upgradedElsewhere returns the change for a repository of a side that was the standby during a major upgrade.
func upgradedElsewhere(t *runner.Target, has repo.Stanza, p repository, members rest.Snapshot) *modules.Change {
	last, there := has.Last(p.number)
	if t.Partner().Name == "" || !there || last.Database.Repository != p.number {
		return nil
	}
	for _, n := range members.Nodes {
		if n.TakesWrites() && n.System != has.Current(p.number) && n.ServerVersion/10000 > has.Major(last) {
			apply := func(ctx context.Context, h modules.Host) error {
				return whenReady(ctx, h, t, 2*time.Minute, "stanza-upgrade")
			}
			return &modules.Change{Summary: fmt.Sprintf("is of PostgreSQL %d", has.Major(last)), Apply: apply,
				Deadline: t.Patience + 2*time.Minute}
		}
	}
	return nil
}

// afterFailover is the action archive, on the side that has taken over.
func (r *Role) afterFailover(ctx context.Context, t *runner.Target) error {
	if t.Check || regions.SiteTakesOver(t.View) || t.Given["to"] != t.Cluster {
		return nil
	}
	return withLocales(r.archive)(ctx, t)
}

// unlessStandby has an action refuse a standby cluster.
func unlessStandby(do act) act {
	return func(ctx context.Context, t *runner.Target) error {
		if err := rest.RefuseStandby(ctx, t.Observer); err != nil {
			return err
		}
		return do(ctx, t)
	}
}

// onlyPrimary has an action leave a standby cluster out.
func onlyPrimary(do act) act {
	return func(ctx context.Context, t *runner.Target) error {
		if standby, err := standsBy(ctx, t); standby {
			return nil
		} else if err != nil {
			return err
		}
		return do(ctx, t)
	}
}
