package locales

import (
	"context"
	"errors"
	"io/fs"
	"regexp"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

const (
	compiledDir = "/usr/lib/locale"
	listPath    = "/etc/locale.gen"
)

// Wanted lists the locales that one host needs.
type Wanted struct {
	// Named are the locales in the inventory.
	Named []string
	// Used are the other locales that the cluster uses.
	Used []string
	// Unseen are the locales that the running server cannot load, although the host may have them.
	Unseen []string
}

// Ensure generates the locales that the host lacks. If a locale cannot be generated, Ensure only warns, so that the
// member or the backup can still run. Refusing such a locale is left to other checks.
func (w Wanted) Ensure(ctx context.Context, t *runner.Target) error {
	for _, locale := range Needed(append(Without(w.Used, w.Named), w.Named...)...) {
		if err := ensureLocale(ctx, t, generatedLocale{locale: locale, unseen: containsLocale(w.Unseen,
			locale)}); err != nil {
			return err
		}
	}
	return nil
}

func ensureLocale(ctx context.Context, t *runner.Target, m generatedLocale) error {
	_, err := Charmap(ctx, t, m.locale)
	var unknown *UnknownError
	switch {
	case errors.As(err, &unknown):
		t.Warn("%v, so pgrun cannot generate it: a database that uses it cannot be opened on this host", unknown)
		return nil
	case errors.Is(err, ErrNoSources):
		return t.Ensure(ctx, apt.Packages{Names: []string{"locales"}}, m)
	case err != nil:
		return err
	}
	return t.Ensure(ctx, m)
}

// generatedLocale is a locale compiled into its own directory, where every new PostgreSQL session can find it.
// locale-gen is not used because it adds locales to libc's locale archive, which a running PostgreSQL does not reread.
type generatedLocale struct {
	locale string
	unseen bool // the running server cannot load the locale, so an entry in the archive is not enough
}

func (m generatedLocale) String() string { return "locale " + m.locale }

func (m generatedLocale) localeDir() string { return compiledDir + "/" + normalizeName(m.locale) }

func (m generatedLocale) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	mark := m.localeDir() + "/LC_IDENTIFICATION"
	switch info, err := modules.Lookup(ctx, r, mark); {
	case err != nil:
		return nil, err
	case info != nil:
		return nil, nil
	}
	why, err := m.reasonToGenerate(ctx, r)
	if why == "" {
		return nil, err
	}
	return &modules.Change{
		Label:   modules.Verb("generate").Of(m.String()),
		Summary: why, Apply: m.compileLocale,
		Foresees: modules.Foreseen{Files: map[string]modules.Content{mark: {Path: mark}}},
	}, nil
}

// reasonToGenerate returns why the locale must be generated, or "" if it need not be.
func (m generatedLocale) reasonToGenerate(ctx context.Context, r modules.Reader) (string, error) {
	has, err := Has(ctx, r, m.locale)
	if err != nil {
		return "", err
	}
	var unknown *UnknownError
	switch _, err := findRecipe(ctx, r, m.locale); {
	case errors.As(err, &unknown) && (has || canLoad(ctx, r, m.locale)):
		return "", nil // a custom locale, or an alias
	case !has:
		return "is missing", nil
	case m.unseen && err == nil:
		return "was added after PostgreSQL started, so the server cannot load it", nil
	}
	return "", nil
}

func canLoad(ctx context.Context, r modules.Reader, locale string) bool {
	_, err := Charmap(ctx, r, locale)
	return err == nil
}

// compileLocale compiles into a temporary directory, so that no session finds an incomplete locale.
func (m generatedLocale) compileLocale(ctx context.Context, h modules.Host) error {
	recipe, err := findRecipe(ctx, h, m.locale)
	if err != nil {
		return err
	}
	if err := recipe.addToLocaleGen(ctx, h); err != nil {
		return err
	}
	draft := compiledDir + "/.pgrun-" + normalizeName(m.locale)
	if err := runCommands(ctx, h,
		[]string{"rm", "-rf", draft},
		[]string{"localedef", "--no-archive", "-i", recipe.source, "-f", recipe.charmap, draft},
		[]string{"chmod", "-R", "a+rX", draft},
		[]string{"find", draft, "-exec", "sync", "{}", "+"},
	); err != nil {
		return errors.Join(err, runCommands(ctx, h, []string{"rm", "-rf", draft}))
	}
	return runCommands(ctx, h, []string{"mv", "-T", draft, m.localeDir()})
}

func runCommands(ctx context.Context, h modules.Host, commands ...[]string) error {
	for _, argv := range commands {
		if _, err := h.Exec(ctx, modules.Command{Argv: argv, Deadline: 4 * modules.DefaultDeadline}); err != nil {
			return err
		}
	}
	return nil
}

// addToLocaleGen lists the locale in /etc/locale.gen, so that each libc upgrade recompiles it. The recompiled locale
// goes into the locale archive, which takes precedence over the locale's own directory.
func (recipe recipe) addToLocaleGen(ctx context.Context, h modules.Host) error {
	stat, err := modules.Lookup(ctx, h, listPath)
	if err != nil {
		return err
	}
	if stat != nil && stat.Mode&fs.ModeSymlink != 0 { // a link to the list of all locales
		return nil
	}
	line := recipe.name + " " + recipe.charmap
	change, err := modules.LineInFile{
		Path: listPath, Line: line, Regexp: `^[# ]*` + regexp.QuoteMeta(line) + ` *$`, Attributes: modules.Root(0o644),
	}.Check(ctx, h)
	if change == nil {
		return err
	}
	return change.Apply(ctx, h)
}
