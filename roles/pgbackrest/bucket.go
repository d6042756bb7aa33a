package pgbackrest

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/aptrepo"
	"github.com/pgrun/pgrun/runner"
)

// dotted reports whether the bucket's name has a dot. pgBackRest takes that only with the style path, from 2.58 on.
func (s *S3) dotted() bool { return s != nil && strings.Contains(s.Bucket, ".") }

// refuseInstalled refuses a bucket with which every command of the installed pgBackRest would fail.
func (s *S3) refuseInstalled(ctx context.Context, o *runner.Observer) error {
	if !s.dotted() {
		return nil
	}
	version, err := apt.InstalledVersion(ctx, o, "pgbackrest")
	if err != nil {
		return err
	}
	return s.refuseVersion(o, version, "upgrade pgBackRest before you add this bucket: "+
		"set apt_repo to a source that has it, such as pgdg, and run site.yml and rolling-upgrade.yml")
}

// refuseOffered refuses the same of the version that would be installed. apt knows it once apt_repo is applied.
func (s *S3) refuseOffered(ctx context.Context, o *runner.Observer) error {
	if !s.dotted() {
		return nil
	}
	offers, err := apt.Offers(ctx, o, "pgbackrest")
	if err != nil {
		return err
	}
	if offers["pgbackrest"].Installed != "" {
		return s.refuseInstalled(ctx, o)
	}
	return s.refuseVersion(o, offers["pgbackrest"].Candidate, "set apt_repo to a source that has it, such as pgdg")
}

// refuseComing is refuseOffered for the checks, when apt may still lack the inventory's source.
func (s *S3) refuseComing(ctx context.Context, o *runner.Observer) error {
	if !s.dotted() {
		return nil
	}
	offered, err := aptrepo.Offered(ctx, o, "pgbackrest")
	if offered == "" {
		return err
	}
	return s.refuseOffered(ctx, o)
}

func (s *S3) refuseVersion(o *runner.Observer, version, way string) error {
	if !apt.Older(version, "2.58") {
		return nil
	}
	return runner.Refuse("pgbackrest.s3.bucket %q has a dot, which needs pgBackRest 2.58 or later, and that for %s "+
		"is %s. Take a bucket without a dot, or %s", s.Bucket, o.Host.Name, apt.Upstream(version), way)
}
