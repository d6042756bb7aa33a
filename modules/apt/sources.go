//nolint:staticcheck // what is deprecated in modules implements this package
package apt

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/internal/openpgp"
)

// Repository is a deb822 source with a signing key of a known fingerprint.
type Repository struct {
	Name        string // file name below /etc/apt/sources.list.d, without .sources
	URIs        []string
	Suites      []string
	Components  []string // none for a flat repository, whose suite ends in /
	Key         []byte   // armoured or binary OpenPGP key
	Fingerprint string   // the key's whole fingerprint, which it must have
	Trusted     bool     // no key; only for a local folder

	Pin map[string]int // apt's priority of this source's packages, by a glob of their names
}

func (m Repository) String() string { return modules.AptRepository(m).String() }

// Check compares the files, and finds out whether the lists were fetched since
// they were written. It checks the key's fingerprint first.
func (m Repository) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	return modules.AptRepository(m).Check(ctx, r)
}

// Lists are apt's lists, which are fetched again when they are older than
// MaxAge. An action needs them to find the newest version. Fetching them does not
// count as a change, so that an upgrade with nothing to do reports none.
type Lists struct {
	MaxAge time.Duration // 0 is 24 hours
}

func (m Lists) String() string { return modules.PackageLists(m).String() }

// Check compares the age with pgrun's own last successful update. The times of the
// lists do not show whether all of them were fetched.
func (m Lists) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	return modules.PackageLists(m).Check(ctx, r)
}

// SigningKey is one OpenPGP public key. It holds only packets that belong to the key.
type SigningKey struct {
	Fingerprint string // of the primary key, in capital hexadecimal digits
	key         openpgp.Key
}

// ParseSigningKey reads an OpenPGP key file, armoured or binary, that holds one
// public key and nothing else. apt trusts every key that it finds in a file, and
// its parser may be more lenient than this one. So apt gets Text, never the file.
func ParseSigningKey(file []byte) (SigningKey, error) {
	key, err := openpgp.Parse(file)
	return SigningKey{Fingerprint: key.Fingerprint, key: key}, err
}

// Text returns the key in the plainest armoured form, which every parser reads
// the same way.
func (k SigningKey) Text() string { return k.key.Text() }
