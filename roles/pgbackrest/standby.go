package pgbackrest

import (
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/internal/hostcmd/region"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/state/regionstate"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// With two regions, each cluster has its own repositories and writes to them while it is the primary. The standby
// cluster reads the other cluster's archive when streaming does not deliver the WAL.

// bucketLocation locates a bucket. It contains no secrets.
type bucketLocation struct{ Bucket, Endpoint, Region, Folder, Style string }

func (s *S3) toLocation() *bucketLocation {
	if s == nil {
		return nil
	}
	return &bucketLocation{s.Bucket, s.Endpoint, s.Region, s.Folder, s.Style}
}

// sourceArchive returns the pgBackRest configuration and the repositories for reading the WAL archive of the other
// cluster in a primary/standby pair.
func (r *Role) sourceArchive(v *runner.View, cpus int) (config string, list []archive.Repository) {
	partner, f := v.Partner(), &configFile{}
	members := partner.Group("postgres")
	if len(members) == 0 || !v.Host.In("postgres") {
		return "", nil
	}
	f.WriteString(fileHeader)
	r.writeGlobal(f, v, sizing{processes: 1}, lockDir)
	for _, host := range partner.Group(group) {
		if p := (repository{number: len(list) + 1, host: host}); r.runsTLSServer(v) {
			f.setOption(p.optionKey("host"), host.Address)
			r.writeTLSWithCA(f, v, p.optionKey("host"), hostInfoOf(host).Answers, pki.FolderOf(v).Sides())
			list = append(list, r.helperRepo(p))
		}
	}
	// This host uses its own S3 key to read the other cluster's bucket.
	if at := hostInfoOf(members[0]).Bucket; at != nil && r.S3 != nil {
		s3, there, p := *r.S3, *r, repository{number: len(list) + 1, s3: true}
		s3.Bucket, s3.Endpoint, s3.Region, s3.Folder, s3.Style = at.Bucket, at.Endpoint, at.Region, at.Folder, at.Style
		if s3.PartnerCipherPass.IsSet() {
			s3.CipherPass = s3.PartnerCipherPass
		}
		there.S3 = &s3
		there.writeRepo(f, v, p)
		list = append(list, there.helperRepo(p))
	}
	r.writeProcesses(f, v, cpus)
	f.startSection(partner.Name)
	f.setOption("pg1-path", hostInfoOf(v.Host).Data)
	return f.String(), list
}

// sourceFiles returns the step that configures access to the WAL archive of the other cluster in a primary/standby
// pair. If the pair no longer exists, the step removes the configuration, because it contains the encryption password.
func (r *Role) sourceFiles(ctx context.Context, t *runner.Target) []modules.Module {
	text, _ := r.sourceArchive(t.View, t.Facts.CPUs)
	if there, _ := modules.Lookup(ctx, t, archive.SourceConfig); text == "" && there == nil || t.Host.Guest() {
		return nil
	}
	private := modules.Attributes{Owner: "root", Group: pgusers.Superuser, Mode: 0o640}
	file := modules.File{Path: archive.SourceConfig, Content: text, Absent: text == "", Attributes: private}
	return []modules.Module{file}
}

// clientCAPath returns the CA file that this host's service uses to verify clients.
func clientCAPath(v *runner.View) string {
	if v.Host.In(group) && v.Partner().Name != "" {
		return pki.FolderOf(v).Sides()
	}
	return pki.FolderOf(v).Authority()
}

// primaryCondition returns the unit file line that skips a service while the cluster is a standby cluster.
func primaryCondition(v *runner.View) string {
	if !cluster.Replicates(v) {
		return ""
	}
	args := append([]string{pki.FolderOf(v).Authority()}, rest.SideURLs(v.Group("postgres"))...)
	return "ExecCondition=" + program.Line(region.Primary(), args...) + "\n"
}

// mayBeStandby reports whether the cluster is, or may be, a standby cluster. The answer can be uncertain with --local,
// where the members may not be running yet.
//
// Bounded: it waits for a leader to respond, which the members' own steps have waited for.
func mayBeStandby(ctx context.Context, t *runner.Target) (is bool, err error) {
	if !cluster.Replicates(t.View) {
		return false, nil
	}
	if members := t.Group("postgres"); len(t.Unreached(members)) == len(members) && rest.OwnSide(ctx, t, t.View) == nil {
		t.Skip(ctx, "backups", "no member responds, so it is unknown whether this cluster is the primary")
		return true, nil
	}
	known := func(ctx context.Context, r modules.Reader) (string, error) {
		all := rest.OwnSide(ctx, r, t.View)
		_, writes := all.Writer()
		if is = all.Standby(); is || writes || t.Check {
			return "", nil
		}
		return "there is no leader yet", nil
	}
	if err := t.Ensure(ctx, modules.Until{Name: "the cluster is a primary or a standby", For: "the cluster's leader",
		Met: known}); err != nil {
		return false, err
	}
	if is {
		t.SkipQuietly(ctx, "backups", "this is a standby cluster, and the primary cluster takes them")
	}
	return is, nil
}

// backUpAfterPromotion takes a backup after a region switch, because the archive has no WAL for the period in which
// this cluster was a standby cluster.
func (r *Role) backUpAfterPromotion(ctx context.Context, t *runner.Target) error {
	writer, _ := rest.OwnSide(ctx, t, t.View).Writer()
	promoted := writer.Side.Own.Promoted
	if promoted == 0 {
		return nil
	}
	has, err := repo.Read(ctx, t, repo.Of(t.View))
	if err != nil {
		return err
	}
	for _, p := range r.backupTargets(t.View) {
		if last, there := has.Last(p.number); there && last.End().Before(time.Unix(promoted, 0)) &&
			!has.Status.Lock.Backup.Held {
			return r.takeBackup(ctx, t, "full", false)
		}
	}
	return nil
}

// standbyStanzaUpgrade returns the stanza-upgrade that a repository needs if its cluster was the standby cluster during
// a major upgrade.
func standbyStanzaUpgrade(t *runner.Target, has repo.Stanza, p repository, members rest.Snapshot) *modules.Change {
	last, there := has.Last(p.number)
	if t.Partner().Name == "" || !there || last.Database.Repository != p.number {
		return nil
	}
	for _, n := range members.Nodes {
		if n.TakesWrites() && n.System != has.Current(p.number) && n.ServerVersion/10000 > has.Major(last) {
			summary := fmt.Sprintf("is still for PostgreSQL %d", has.Major(last))
			return newStanzaUpgrade(t, summary, "the stanza "+summary)
		}
	}
	return nil
}

// archiveAfterFailover runs the "archive" action on a standby cluster that a failover has promoted.
func (r *Role) archiveAfterFailover(ctx context.Context, t *runner.Target) error {
	if t.Check || regionstate.SiteTakesOver(t.View) || parseRequest(t.Given).failoverTo != t.Cluster {
		return nil
	}
	return withLocales(r.ensureArchive)(ctx, t)
}

// onlyPrimary wraps an action so that it skips a standby cluster.
func onlyPrimary(do actionFunc) actionFunc {
	return func(ctx context.Context, t *runner.Target) error {
		if standby, err := mayBeStandby(ctx, t); standby {
			return nil
		} else if err != nil {
			return err
		}
		return do(ctx, t)
	}
}
