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

// Wanted are the locales of one host.
type Wanted struct {
	// Named are those of the inventory.
	Named []string
	// Used are those that the cluster has besides.
	Used []string
	// Unseen are those that the running server cannot load, although the host may have them.
	Unseen []string
}

// Ensure generates the locales that the host lacks. One that cannot be generated is a warning: the
// checks refuse it where that helps, and here it must not keep a member or a backup from running.
func (w Wanted) Ensure(ctx context.Context, t *runner.Target) error {
	for _, locale := range Needed(append(Without(w.Used, w.Named), w.Named...)...) {
		if err := ensure(ctx, t, generated{locale: locale, unseen: among(w.Unseen, locale)}); err != nil {
			return err
		}
	}
	return nil
}

func ensure(ctx context.Context, t *runner.Target, m generated) error {
	_, err := Charmap(ctx, t, m.locale)
	var unknown *UnknownError
	switch {
	case errors.As(err, &unknown):
		t.Warn("%v, so pgrun cannot generate it: a database with it does not open on this host", unknown)
		return nil
	case errors.Is(err, ErrNoSources):
		return t.Ensure(ctx, apt.Packages{Names: []string{"locales"}}, m)
	case err != nil:
		return err
	}
	return t.Ensure(ctx, m)
}

// generated is a locale in a folder of its own. locale-gen would add it to the C library's archive,
// which a running PostgreSQL does not read again. Folders are looked for by each new session.
type generated struct {
	locale string
	unseen bool // being in the archive is not enough
}

func (m generated) String() string { return "locale " + m.locale }

func (m generated) folder() string { return compiledDir + "/" + normal(m.locale) }

func (m generated) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	mark := m.folder() + "/LC_IDENTIFICATION"
	switch there, err := modules.Lookup(ctx, r, mark); {
	case err != nil:
		return nil, err
	case there != nil:
		return nil, nil
	}
	why, err := m.lacking(ctx, r)
	if why == "" {
		return nil, err
	}
	return &modules.Change{
		Summary: why, Apply: m.apply,
		Foresees: modules.Foreseen{Files: map[string]modules.Content{mark: {Path: mark}}},
	}, nil
}

// lacking says why the locale is to be generated, "" if it is not.
func (m generated) lacking(ctx context.Context, r modules.Reader) (string, error) {
	has, err := Has(ctx, r, m.locale)
	if err != nil {
		return "", err
	}
	var unknown *UnknownError
	switch _, err := findRecipe(ctx, r, m.locale); {
	case errors.As(err, &unknown) && (has || loads(ctx, r, m.locale)):
		return "", nil // somebody's own, or an alias
	case !has:
		return "is not there", nil
	case m.unseen && err == nil:
		return "came after PostgreSQL had started, which does not see it", nil
	}
	return "", nil
}

func loads(ctx context.Context, r modules.Reader, locale string) bool {
	_, err := Charmap(ctx, r, locale)
	return err == nil
}

// apply compiles beside the folder, so that no session finds half a locale.
func (m generated) apply(ctx context.Context, h modules.Host) error {
	how, err := findRecipe(ctx, h, m.locale)
	if err != nil {
		return err
	}
	if err := how.list(ctx, h); err != nil {
		return err
	}
	draft := compiledDir + "/.pgrun-" + normal(m.locale)
	if err := run(ctx, h,
		[]string{"rm", "-rf", draft},
		[]string{"localedef", "--no-archive", "-i", how.source, "-f", how.charmap, draft},
		[]string{"chmod", "-R", "a+rX", draft},
		[]string{"find", draft, "-exec", "sync", "{}", "+"},
	); err != nil {
		return errors.Join(err, run(ctx, h, []string{"rm", "-rf", draft}))
	}
	return run(ctx, h, []string{"mv", "-T", draft, m.folder()})
}

func run(ctx context.Context, h modules.Host, commands ...[]string) error {
	for _, argv := range commands {
		if _, err := h.Exec(ctx, modules.Command{Argv: argv, Deadline: 4 * modules.DefaultDeadline}); err != nil {
			return err
		}
	}
	return nil
}

// list has each upgrade of the C library compile the locale again. That goes into the archive,
// which counts before the folder.
func (how recipe) list(ctx context.Context, h modules.Host) error {
	stat, err := modules.Lookup(ctx, h, listPath)
	if err != nil {
		return err
	}
	if stat != nil && stat.Mode&fs.ModeSymlink != 0 { // to the list of all locales
		return nil
	}
	line := how.name + " " + how.charmap
	change, err := modules.LineInFile{
		Path: listPath, Line: line, Regexp: `^[# ]*` + regexp.QuoteMeta(line) + ` *$`, Attributes: modules.Root(0o644),
	}.Check(ctx, h)
	if change == nil {
		return err
	}
	return change.Apply(ctx, h)
}
