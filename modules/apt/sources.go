//nolint:staticcheck // this package wraps deprecated names in modules
package apt

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/internal/openpgp"
)

// Repository is a deb822 source with a signing key of a known fingerprint.
type Repository struct {
	Name        string // file name in /etc/apt/sources.list.d, without .sources
	URIs        []string
	Suites      []string
	Components  []string // none for a flat repository, whose suite ends in /
	Key         []byte   // armoured or binary OpenPGP key
	Fingerprint string   // the full fingerprint that Key must have
	Trusted     bool     // no key; allowed only for a local directory

	Pin map[string]int // apt pin priority for this source, by package name glob
}

func (m Repository) String() string { return modules.AptRepository(m).String() }

// Check returns a change if the repository's files in /etc/apt differ, or if its package lists have not been fetched
// since those files were written. A signing key with the wrong fingerprint is an error.
func (m Repository) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	return modules.AptRepository(m).Check(ctx, r)
}

// Lists refreshes apt's package lists when they are older than MaxAge. Actions need fresh lists to find the newest
// version. A refresh does not count as a change, so an upgrade with nothing to do reports no changes.
type Lists struct {
	MaxAge time.Duration // 0 is 24 hours
}

func (m Lists) String() string { return modules.PackageLists(m).String() }

// Check returns a change if the package lists are missing or too old. Their age counts from pgrun's last successful
// apt-get update, because an incomplete update also changes their modification times.
func (m Lists) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	return modules.PackageLists(m).Check(ctx, r)
}

// SigningKey is one OpenPGP public key. It holds only packets that belong to the key.
type SigningKey struct {
	Fingerprint string // of the primary key, in uppercase hex
	key         openpgp.Key
}

// ParseSigningKey parses an OpenPGP key file, armoured or binary, that contains exactly one public key. Always give apt
// the result of Text rather than the original file. apt trusts every key in a file, and might find a key that pgrun's
// parser does not see.
func ParseSigningKey(file []byte) (SigningKey, error) {
	key, err := openpgp.Parse(file)
	return SigningKey{Fingerprint: key.Fingerprint, key: key}, err
}

// Text returns the key in minimal armoured form, which all parsers read the same way.
func (k SigningKey) Text() string { return k.key.Text() }
