package aptrepo

import (
	"context"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// Actions returns the checks, and the actions that make a bundle and take one up.
func (r *Role) Actions() []runner.Action {
	return []runner.Action{
		{Name: "check", Unanimous: true, Takes: []runner.Variable{versionsOf()}, Do: r.checkHost},
		{Name: "ready", Do: r.prepareUpgrade},
		runner.Answering(queries.Versions, showHeld),
		{Name: "read-bundle", Unanimous: true, Wanted: usesBundle, Do: ensureIndex},
		r.downloadAction(),
	}
}

// checkHost runs before any host is changed. It fails if the package source cannot be set up, or if any role would
// refuse to install its packages on this host.
func (r *Role) checkHost(ctx context.Context, t *runner.Target) error {
	if !t.Tagged { // with tags, the role may be skipped
		if err := r.refuseSource(ctx, t); err != nil {
			return err
		}
	}
	if err := r.comparePeers(ctx, t); err != nil {
		return err
	}
	// On database hosts, the postgres role's check validates the installations instead. That check runs after etcd's, so
	// if both etcd and Patroni refuse a change, etcd's advice comes first, as it must.
	if t.Host.In("postgres") {
		return nil
	}
	_, err := t.Installations(ctx)
	return err
}

func (r *Role) refuseSource(ctx context.Context, t *runner.Target) error {
	switch r.Source {
	case sourcePGDG, sourceMirror:
		return refuseConflict(ctx, t, r.buildRepository(t.Facts.Codename))
	case Folder:
		return r.checkDirectory(ctx, t)
	case sourceBundle:
		return checkBundle(ctx, t)
	}
	return nil
}

// Validate reports options that are invalid for the chosen package source.
func (r *Role) Validate(v *runner.View) {
	switch r.Source {
	case sourceBundle:
		r.validateBundle(v)
	case sourcePGDG, sourceMirror:
		r.validateRepository(v)
	case Folder:
		r.validateUnused(v)
		if !path.IsAbs(r.Path) {
			v.Problem("path", "%q is not an absolute path of a directory on the host", r.Path)
		}
		validateWords(v, "path", r.Path)
	case sourceDistribution:
		r.validateUnused(v)
	default:
		v.Problem("source", `%q is not a source: choose "pgdg", "distribution", "mirror", "bundle" or "folder"`, r.Source)
	}
	if r.Path != "" && r.Source != Folder && r.Source != sourceBundle {
		v.Problem("path", "applies only to `source: folder` and `source: bundle`")
	}
	if r.From != "" && r.Source != sourceBundle {
		v.Problem("from", "applies only to `source: bundle`")
	}
	for _, name := range r.Packages {
		if !packageName.MatchString(name) {
			v.Problem("packages", "%q is not the name of a Debian package", name)
		}
	}
}

var packageName = regexp.MustCompile(`^[a-z0-9][a-z0-9+.-]+$`)

func (r *Role) validateBundle(v *runner.View) {
	if r.Path == "" {
		v.Problem("path", "is missing: set it to the directory that `pgrun bundle.yml -e to=DIR` fills")
	}
	switch r.origin() {
	case sourcePGDG, sourceMirror:
		r.validateRepository(v)
	case sourceDistribution:
		r.validateUnused(v)
	default:
		v.Problem("from", `%q is not a source of a bundle: choose "pgdg", "distribution" or "mirror"`, r.From)
	}
}

// validateUnused reports options that the chosen package source does not use.
func (r *Role) validateUnused(v *runner.View) {
	for _, given := range []struct {
		key   string
		there bool
	}{
		{"uris", len(r.URIs) > 0}, {"suites", len(r.Suites) > 0}, {"components", len(r.Components) > 0},
		{"key", r.Key != ""}, {"fingerprint", r.Fingerprint != ""},
	} {
		if given.there {
			v.Problem(given.key, "applies only if the source is \"pgdg\" or \"mirror\"")
		}
	}
}

func (r *Role) validateRepository(v *runner.View) {
	if r.origin() == sourceMirror && len(r.URIs) == 0 {
		v.Problem("uris", "is missing: set it to the mirror's URL, as in [https://mirror.example.com/pgdg]")
	}
	for _, uri := range r.URIs {
		validateURI(v, uri)
	}
	validateWords(v, "uris", r.URIs...)
	validateWords(v, "suites", r.Suites...)
	validateWords(v, "components", r.Components...)
	switch {
	case !slices.ContainsFunc(r.Suites, isFlatSuite):
	case !slices.ContainsFunc(r.Suites, func(suite string) bool { return !isFlatSuite(suite) }):
		if len(r.Components) > 0 {
			v.Problem("components", "cannot be used with a flat repository, whose suite ends in a slash: leave it out")
		}
	default:
		v.Problem("suites", "cannot mix flat repositories (suites that end in a slash) with ordinary suites")
	}
	r.validateKey(v)
}

// isFlatSuite reports whether a suite is the directory of a flat repository.
func isFlatSuite(suite string) bool { return strings.HasSuffix(suite, "/") }

var oneWord = regexp.MustCompile(`^[!-~]+$`)

// validateWords requires each value to be one word, since apt splits on whitespace.
func validateWords(v *runner.View, key string, values ...string) {
	for _, value := range values {
		if value != "" && !oneWord.MatchString(value) {
			v.Problem(key, "%q is more than one word, or has characters that apt cannot read", value)
		}
	}
}

func validateURI(v *runner.View, uri string) {
	u, err := url.Parse(uri)
	switch {
	case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https":
		v.Problem("uris", "%q is not an http or https address", uri)
	case u.User != nil:
		v.Problem("uris", "must not hold a password: put the password into /etc/apt/auth.conf.d on the hosts")
	}
}

var wholeFingerprint = regexp.MustCompile(`^[0-9A-F]{40}$`)

// validateKey checks the signing key against its fingerprint before any host is contacted.
func (r *Role) validateKey(v *runner.View) {
	want := normalizeFingerprint(r.Fingerprint)
	switch {
	case r.Key == "" && want == "":
		return
	case r.Key == "":
		v.Problem("key", "is missing: a fingerprint is set, so the signing key must be set too")
		return
	case !wholeFingerprint.MatchString(want):
		v.Problem("fingerprint", "must be the key's whole fingerprint, 40 hexadecimal digits, as `gpg --show-keys` prints it")
		return
	}
	switch have, err := apt.ParseSigningKey([]byte(r.Key)); {
	case err != nil:
		v.Problem("key", "%v", err)
	case have.Fingerprint != want:
		v.Problem("fingerprint", "is %s, but the key's fingerprint is %s: get the key from its owner again, "+
			"and compare the fingerprint through another channel", want, have.Fingerprint)
	}
}

// normalizeFingerprint removes spaces from a pasted fingerprint and converts it to upper case.
func normalizeFingerprint(text string) string {
	return strings.ToUpper(strings.Join(strings.Fields(text), ""))
}
