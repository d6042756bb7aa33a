package pgbackrest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

const (
	// pushDeadline is how long a segment may take to reach the repositories, as pgBackRest's
	// own check waits (archive-timeout).
	pushDeadline = 90 * time.Second
	arrival      = "WAL arrives in the repositories"
)

// arrives has the leader finish a segment of WAL, and waits until it is in all repositories. Once
// that has succeeded, it is done again when a repository is new or the configuration has changed.
func arrives(t *runner.Target, made bool) modules.Module {
	triedPath := layoutOf(t.View).triedPath()
	return modules.Func{Name: arrival, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		now, err := configured(ctx, r, t.View)
		if err != nil {
			return nil, err
		}
		tried, err := r.ReadFile(ctx, triedPath, modules.MaxFile)
		if err != nil && !errors.Is(err, fs.ErrNotExist) || !made && string(tried) == now {
			return nil, err
		}
		return &modules.Change{Summary: "tried out", Waits: true, Deadline: t.Patience + 2*pushDeadline, Apply: func(ctx context.Context, h modules.Host) error {
			if err := checkArchive(ctx, h, t, made); err != nil {
				return modules.Hint(err, "see PostgreSQL's log on the leader, which has pgBackRest's error messages. If a lot of WAL was waiting to be archived, run this again once it has been archived")
			}
			return h.WriteFile(ctx, modules.Content{Path: triedPath, Data: []byte(now), Attributes: modules.Root(0o600)})
		}}, nil
	}}
}

// checkArchive runs pgBackRest's check. A new repository gets a second one after a timeout: a push from before
// it existed can occupy PostgreSQL's archiver for as long as the check waits.
func checkArchive(ctx context.Context, h modules.Host, t *runner.Target, made bool) error {
	err := whenReady(ctx, h, t, pushDeadline, "check")
	if made && repo.ArchiveTimeout(err) {
		return whenReady(ctx, h, t, pushDeadline, "check")
	}
	return err
}

// configured returns a digest of the files on which the archive depends.
func configured(ctx context.Context, r modules.Reader, v *runner.View) (string, error) {
	l, tls := layoutOf(v), pki.FolderOf(v).TLS(Name)
	sum := sha256.New()
	for _, path := range []string{l.Config(), l.s3Authority(), tls.Authority, tls.Certificate} {
		text, err := r.ReadFile(ctx, path, modules.MaxFile)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
		fmt.Fprintf(sum, "%s %d\n%s", path, len(text), text)
	}
	return fmt.Sprintf("%x", sum.Sum(nil)), nil
}
