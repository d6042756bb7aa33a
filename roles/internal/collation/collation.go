// Package collation knows the libraries that decide how text sorts, glibc and ICU, and rebuilds the indexes that depend
// on another release of them.
package collation

import (
	"context"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
)

// The reason and the last advice of a refusal.
const (
	Harm   = "indexes on text that were built with the former order would miss rows and accept duplicates"
	Advice = "or upgrade all hosts, as docs/system-upgrade.md describes under \"A new release of the system\""
)

var (
	sortingPackage = regexp.MustCompile(`^(libc6|locales|locales-all|libicu\d+)$`)
	release        = regexp.MustCompile(`^\d+(\.\d+)?`)
	icuDependency  = regexp.MustCompile(`(?m)^Depends:.*\blibicu(\d+)`)
)

// parseRelease drops the distribution's revision, which keeps the order.
func parseRelease(version string) string { return release.FindString(versions.Upstream(version)) }

// IsChangedBy reports whether the update of an installed package can change how text sorts.
func IsChangedBy(name, from, to string) bool {
	return from != "" && sortingPackage.MatchString(name) && parseRelease(from) != parseRelease(to)
}

// ReadGlibc returns the release of the installed glibc.
func ReadGlibc(ctx context.Context, r modules.Reader) (string, error) {
	version, err := apt.InstalledVersion(ctx, r, "libc6")
	return parseRelease(version), err
}

// ReadLibraries returns the libraries that the installed package of a PostgreSQL server sorts with.
func ReadLibraries(ctx context.Context, r modules.Reader, server string) (pgcollation.Libraries, error) {
	glibc, err := ReadGlibc(ctx, r)
	if err != nil {
		return pgcollation.Libraries{}, err
	}
	const maxStatus = 64 << 20
	status, err := r.ReadFile(ctx, "/var/lib/dpkg/status", maxStatus)
	if err != nil {
		return pgcollation.Libraries{}, err
	}
	l := pgcollation.Libraries{Glibc: glibc}
	_, rest, _ := strings.Cut("\n"+string(status), "\nPackage: "+server+"\n")
	paragraph, _, _ := strings.Cut(rest, "\n\n")
	if found := icuDependency.FindStringSubmatch(paragraph); found != nil {
		l.ICU = found[1]
	}
	return l, nil
}
