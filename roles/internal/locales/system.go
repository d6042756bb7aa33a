package locales

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/modules"
)

// The Debian package locales provides these paths.
const (
	supportedPath = "/usr/share/i18n/SUPPORTED"
	sourcesDir    = "/usr/share/i18n/locales"
	charmapsDir   = "/usr/share/i18n/charmaps"
)

// ErrNoSources means that a locale is missing and cannot be generated, because the "locales" package is not installed.
var ErrNoSources = errors.New("the \"locales\" package is not installed")

// UnknownError reports a locale that a host neither has nor can generate.
type UnknownError struct{ Name, Near string }

func (e *UnknownError) Error() string {
	if e.Near != "" {
		return fmt.Sprintf("there is no locale %q (did you mean %q?)", e.Name, e.Near)
	}
	return fmt.Sprintf("there is no locale %q (%s lists the valid names)", e.Name, supportedPath)
}

// Has reports whether a newly started program would find the locale.
func Has(ctx context.Context, r modules.Reader, locale string) (bool, error) {
	result, err := r.Query(ctx, modules.Command{Argv: []string{"locale", "-a"}, Fixed: true})
	if err != nil {
		return false, err
	}
	return containsLocale(strings.Fields(string(result.Stdout)), locale), nil
}

// Charmap returns the character set of a locale that the host has or can generate, such as UTF-8.
// For any other locale, the error is an *UnknownError or ErrNoSources.
func Charmap(ctx context.Context, r modules.Reader, locale string) (string, error) {
	recipe, err := findRecipe(ctx, r, locale)
	if err == nil {
		return recipe.charmap, nil
	}
	// The locale may be a custom one, or the name may be an alias.
	result, failed := r.Query(ctx, modules.Command{Argv: []string{"locale", "charmap"}, Env: []string{"LC_ALL=" + locale}})
	if failed != nil {
		return "", err
	}
	if len(result.Stderr) > 0 {
		return "", err
	}
	return strings.TrimSpace(string(result.Stdout)), nil
}

// recipe holds the inputs from which localedef compiles a locale.
type recipe struct {
	name            string // as /etc/locale.gen spells it
	source, charmap string
}

func findRecipe(ctx context.Context, r modules.Reader, locale string) (recipe, error) {
	supported, err := readSupported(ctx, r)
	if err != nil {
		return recipe{}, err
	}
	n, ok := parseName(locale)
	source, charmap := n.language+n.modifier, supported[locale]
	if ok && n.codeset != "" {
		if charmap, err = findCharmap(ctx, r, n.codeset); err != nil {
			return recipe{}, err
		}
		n.codeset = charmap
	}
	if charmap != "" {
		info, err := modules.Lookup(ctx, r, sourcesDir+"/"+source)
		if err != nil {
			return recipe{}, err
		}
		if info != nil {
			return recipe{name: n.String(), source: source, charmap: charmap}, nil
		}
	}
	return recipe{}, &UnknownError{Name: locale, Near: suggestLocale(locale, supported)}
}

// readSupported returns the character set of each locale that the distribution lists.
func readSupported(ctx context.Context, r modules.Reader) (map[string]string, error) {
	text, err := r.ReadFile(ctx, supportedPath, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNoSources
	}
	supported := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) == 2 {
			supported[fields[0]] = fields[1]
		}
	}
	return supported, err
}

func findCharmap(ctx context.Context, r modules.Reader, codeset string) (string, error) {
	files, err := r.ReadDir(ctx, charmapsDir)
	for _, file := range files {
		if charmap := strings.TrimSuffix(file, ".gz"); normalCodeset(charmap) == normalCodeset(codeset) {
			return charmap, nil
		}
	}
	return "", err
}

// suggestLocale returns the closest name among the UTF-8 locales, because clusters use UTF-8.
func suggestLocale(locale string, supported map[string]string) string {
	n, _ := parseName(strings.ReplaceAll(locale, "-", "_"))
	inUTF8 := map[string]string{}
	for text, charmap := range supported {
		if other, _ := parseName(text); charmap == "UTF-8" {
			inUTF8[other.language+other.modifier] = text
		}
	}
	return inUTF8[spelling.Nearest(n.language+n.modifier, slices.Collect(maps.Keys(inUTF8)))]
}
