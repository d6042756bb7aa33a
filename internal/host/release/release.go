// Package release knows which release of pgrun this is, and which one has installed its binary on a host.
package release

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"golang.org/x/mod/semver"

	"github.com/pgrun/pgrun/modules"
)

// Number is hard-coded, because a clone may have no tags. Between releases it ends in -dev.
const Number = "0.8.0"

// Unstamped stands for the releases that did not record their number.
const Unstamped = "0.6.0 or earlier"

const (
	// Binary is the copy of pgrun that a host's services call.
	Binary = "/usr/libexec/pgrun/pgrun"
	// stampPath is a symbolic link to NUMBER:SIZE. The size shows if an unstamped release has replaced the binary.
	stampPath = "/usr/libexec/pgrun/release"
)

// Compare orders two release numbers. An invalid number comes before all valid ones.
func Compare(a, b string) int { return semver.Compare("v"+a, "v"+b) }

// Stamp records that this release has written Binary.
func Stamp(ctx context.Context, h modules.Host, size int) error {
	return h.Link(ctx, stampPath, fmt.Sprintf("%s:%d", Number, size))
}

// ReadInstalled returns the release of a host's Binary, Unstamped, or "" if there is no binary.
func ReadInstalled(ctx context.Context, r modules.Reader) string {
	binary, err := r.Lstat(ctx, Binary)
	if err != nil {
		return ""
	}
	stamp, err := r.Lstat(ctx, stampPath)
	if err != nil {
		return Unstamped
	}
	if number, size, _ := strings.Cut(stamp.Target, ":"); size == strconv.FormatInt(binary.Size, 10) {
		return number
	}
	return Unstamped
}
