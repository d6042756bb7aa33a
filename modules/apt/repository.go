package apt

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"

	"github.com/pgrun/pgrun/internal/base/regexp"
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

func (m Repository) String() string { return "apt repository " + m.Name }

// Check returns a change if the repository's files in /etc/apt differ, or if its package lists have not been fetched
// since those files were written. A signing key with the wrong fingerprint is an error.
func (m Repository) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	if err := m.checkValues(); err != nil {
		return nil, err
	}
	var reasons []string
	var before, after []byte
	for _, file := range m.wantedFiles() {
		change, err := file.Check(ctx, r)
		if err != nil {
			return nil, err
		}
		if change != nil {
			reasons = append(reasons, file.Path+": "+change.Summary)
			if file.Path != m.keyPath() {
				before, after = append(before, change.Before...), append(after, change.After...)
			}
		}
	}
	fetched, err := modules.ReadOptional(ctx, r, m.stampPath(), 0)
	if err != nil {
		return nil, err
	}
	if len(reasons) == 0 && string(fetched) != m.digestFiles() {
		reasons = append(reasons, "its lists were not fetched")
	}
	if len(reasons) == 0 {
		return nil, nil
	}
	label := modules.VerbUpdate.Of(m.String())
	if len(fetched) == 0 && len(before) == 0 {
		label.Verb = "add"
	}
	return &modules.Change{
		Summary: strings.Join(reasons, ", "), Label: label, Before: before, After: after,
		Deadline: 2*updateDeadline + lockWait + time.Minute,
		Apply:    m.applyChanges,
	}, nil
}

func (m Repository) applyChanges(ctx context.Context, h modules.Host) error {
	for _, file := range m.wantedFiles() {
		change, err := file.Check(ctx, h)
		if err != nil {
			return err
		}
		if change == nil {
			continue
		}
		if err := modules.MakeMissingDir(ctx, h, path.Dir(file.Path)); err != nil {
			return err
		}
		if err := change.Apply(ctx, h); err != nil {
			return err
		}
	}
	if err := awaitApt(ctx, h, lockWait); err != nil {
		return err
	}
	if err := m.fetchLists(ctx, h); err != nil {
		return err
	}
	return writeRoot(ctx, h, m.stampPath(), []byte(m.digestFiles()), 0o644)
}

// fetchLists fetches this repository's package lists.
func (m Repository) fetchLists(ctx context.Context, h modules.Host) error {
	fresh, err := hasFreshLists(ctx, h, listsMaxAge, aptLists, aptStamp)
	if err != nil {
		return err
	}
	err = aptUpdate(ctx, h, nil, "-o", "Dir::Etc::sourcelist="+m.sourcesPath(), "-o", "Dir::Etc::sourceparts=-",
		"-o", "APT::Get::List-Cleanup=0")
	if err != nil {
		return fmt.Errorf("cannot fetch the package lists of source %s: %w", m.Name, err)
	}
	// The update above makes all lists look fresh, so fetch the other sources too if they were stale. Skip them if this
	// repository is a local directory, because the host may then be offline.
	if !fresh && !m.Trusted {
		_ = updateLists(ctx, h) // ignore errors: an installation that needs a broken source fetches the lists again
	}
	return context.Cause(ctx)
}

func (m Repository) sourcesPath() string { return "/etc/apt/sources.list.d/" + m.Name + ".sources" }

func (m Repository) stampPath() string { return "/var/lib/pgrun/apt/" + m.Name }

func (m Repository) keyPath() string { return "/etc/apt/keyrings/" + m.Name + ".asc" }

// keyText returns the signing key to install for apt. The key is re-encoded, so that apt sees only data that pgrun has
// checked.
func (m Repository) keyText() string {
	key, err := openpgp.Parse(m.Key)
	if err != nil {
		return "" // checkValues has already rejected the key
	}
	return key.Text()
}

// wantedFiles returns the files in write order, so that apt never sees a source without its key.
func (m Repository) wantedFiles() []modules.File {
	var list []modules.File
	mode := modules.Root(0o644)
	if !m.Trusted {
		list = append(list, modules.File{Path: m.keyPath(), Content: m.keyText(), Attributes: mode})
	}
	// A leftover pin file could make apt prefer other versions.
	pins := modules.File{
		Path: "/etc/apt/preferences.d/" + m.Name + ".pref", Content: m.renderPins(),
		Attributes: mode, Absent: len(m.Pin) == 0,
	}
	return append(list, pins, modules.File{Path: m.sourcesPath(), Content: m.renderSources(), Attributes: mode})
}

func (m Repository) renderSources() string {
	var text strings.Builder
	fmt.Fprintf(&text, "Types: deb\nURIs: %s\nSuites: %s\n", strings.Join(m.URIs, " "), strings.Join(m.Suites, " "))
	if len(m.Components) > 0 {
		fmt.Fprintf(&text, "Components: %s\n", strings.Join(m.Components, " "))
	}
	if m.Trusted {
		text.WriteString("Trusted: yes\n")
	} else {
		fmt.Fprintf(&text, "Signed-By: %s\n", m.keyPath())
	}
	return text.String()
}

// renderPins returns the apt preferences file. Each pin selects an origin: the host name of one URI.
func (m Repository) renderPins() string {
	var stanzas []string
	for _, uri := range m.URIs {
		origin := ""
		if u, err := url.Parse(uri); err == nil {
			origin = u.Hostname()
		}
		for _, glob := range slices.Sorted(maps.Keys(m.Pin)) {
			stanza := fmt.Sprintf("Package: %s\nPin: origin %q\nPin-Priority: %d\n", glob, origin, m.Pin[glob])
			stanzas = append(stanzas, stanza)
		}
	}
	return strings.Join(stanzas, "\n")
}

func (m Repository) digestFiles() string {
	sum := sha256.New()
	for _, file := range m.wantedFiles() {
		fmt.Fprintf(sum, "%s %d\n%s", file.Path, len(file.Content), file.Content)
	}
	return fmt.Sprintf("%x\n", sum.Sum(nil))
}

var sourceWord = regexp.MustCompile(`^[!-~]+$`)

// checkValues validates the repository's fields and signing key. It rejects values that could inject text into apt's
// sources file.
func (m Repository) checkValues() error {
	if !plainName.MatchString(m.Name) {
		return fmt.Errorf("%q is not a valid package source name", m.Name)
	}
	if len(m.URIs) == 0 || len(m.Suites) == 0 {
		return fmt.Errorf("package source %s: URIs and suites are required", m.Name)
	}
	for _, value := range slices.Concat(m.URIs, m.Suites, m.Components, slices.Collect(maps.Keys(m.Pin))) {
		if !sourceWord.MatchString(value) {
			return fmt.Errorf("package source %s: %q is not a single word", m.Name, value)
		}
	}
	if m.Trusted {
		return m.checkLocal()
	}
	return m.checkKey()
}

// checkLocal rejects an unsigned repository unless it is a local directory.
func (m Repository) checkLocal() error {
	for _, uri := range m.URIs {
		if !strings.HasPrefix(uri, "file:/") && !strings.HasPrefix(uri, "copy:/") {
			return fmt.Errorf("package source %s: %s is not a local directory (file:/...), so it needs a key", m.Name, uri)
		}
	}
	return nil
}

func (m Repository) checkKey() error {
	key, err := openpgp.Parse(m.Key)
	if err != nil {
		return fmt.Errorf("the key of package source %s: %w", m.Name, err)
	}
	if want := strings.ToUpper(strings.ReplaceAll(m.Fingerprint, " ", "")); key.Fingerprint != want {
		return modules.Hint(fmt.Errorf("the key of package source %s has the fingerprint %s, not %s", m.Name,
			key.Fingerprint, want),
			"download the key again from its owner, and verify the fingerprint through a separate channel; nothing was written")
	}
	return nil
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
