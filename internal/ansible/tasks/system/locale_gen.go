package system

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules"
)

const (
	localeListPath       = "/etc/locale.gen"
	supportedLocalesPath = "/usr/share/i18n/SUPPORTED"
)

type localeGen struct {
	Names []string `param:"name,required"`
	State string   `param:"state" choices:"present,absent"`
}

type localeResult struct {
	module.Result
	Names      []string `json:"name"`
	Mechanism  string   `json:"mechanism"`
	UbuntuMode bool     `json:"ubuntu_mode"`
}

func (m *localeGen) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	supported, err := c.Host.ReadFile(ctx, supportedLocalesPath, 0)
	if err != nil {
		return nil, modules.Hint(err, `install the package "locales" first`)
	}
	compiled, err := commandOutput(ctx, c, "locale", "-a")
	if err != nil {
		return nil, err
	}
	var entries []string
	for _, name := range m.Names {
		entry, isCompiled := findLocale(string(supported), name), findLocale(compiled, name) != ""
		if entry == "" && !isCompiled {
			return nil, fmt.Errorf("there is no locale %q (%s lists the valid names)", name, supportedLocalesPath)
		}
		entries = appendIf(entries, entry != "" && isCompiled == (m.State == absent), entry)
	}
	r := &localeResult{Names: m.Names, Mechanism: "glibc"}
	if len(entries) == 0 {
		return r, nil
	}
	return r, m.generateLocales(ctx, c, &r.Result, entries)
}

// findLocale returns the line that begins with a locale, or "". As in libc, UTF-8 and utf8 are the same.
func findLocale(list, name string) string {
	normalize := func(name string) string {
		language, codeset, _ := strings.Cut(name, ".")
		return language + "." + strings.ToLower(strings.ReplaceAll(codeset, "-", ""))
	}
	for _, line := range lists.Lines(list) {
		if first, _, _ := strings.Cut(line, " "); normalize(first) == normalize(name) {
			return strings.TrimSpace(line)
		}
	}
	return ""
}

func (m *localeGen) generateLocales(ctx context.Context, c *module.Call, r *module.Result, entries []string) error {
	before, err := modules.ReadText(ctx, c.Host, localeListPath)
	if err != nil {
		return err
	}
	lines, prefix := lists.Lines(before), ""
	if m.State == absent {
		prefix = "# "
	}
	for _, entry := range entries {
		for at, line := range lines {
			if strings.Trim(line, "# \t") == entry {
				lines[at] = prefix + entry
			}
		}
		lines = appendIf(lines, !slices.Contains(lines, prefix+entry), prefix+entry)
	}
	if err := c.Ensure(ctx, r, modules.File{Path: localeListPath, Content: joinLines(lines)}); err != nil {
		return err
	}
	return c.Make(ctx, r, commandChange("locales generated", newCommand(c, "locale-gen")))
}
