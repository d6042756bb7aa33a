// Package dropin finds the settings in which one of pgrun's drop-in files and somebody else's file cancel each other.
// It reads the files in the order in which their program does, and starts no process.
package dropin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules"
)

// Conflict says that a file's settings are not in force.
type Conflict struct {
	Winner, Loser string // paths; one of them is pgrun's
	// Keys are the settings, each with both values. Without any, Winner is a main file that does not include Loser.
	Keys []string
	// InventoryKeys are where the operator chooses pgrun's values.
	InventoryKeys []string
}

// Effect says what the conflict does.
func (c Conflict) Effect() string {
	if len(c.Keys) == 0 {
		return fmt.Sprintf("%s does not include %s, so pgrun's %s has no effect", c.Winner, path.Dir(c.Loser), c.Loser)
	}
	winner, loser := c.Winner, "pgrun's "+c.Loser
	if isOwn(c.Winner) {
		winner, loser = "pgrun's "+c.Winner, c.Loser
	}
	return fmt.Sprintf("%s overrides %s in %s", winner, loser, strings.Join(c.Keys, ", "))
}

// String returns the effect, and what to do.
func (c Conflict) String() string {
	if len(c.Keys) == 0 {
		return fmt.Sprintf("%s: add `%s` to %s", c.Effect(), familyOf(c.Loser).includeLine, c.Winner)
	}
	other := c.Winner
	if isOwn(other) {
		other = c.Loser
	}
	text := c.Effect() + ": remove that from " + other
	if len(c.InventoryKeys) > 0 {
		text += ", or set its value in " + strings.Join(c.InventoryKeys, " and ")
	}
	return text
}

// isOwn reports whether pgrun wrote a file: the names of all its drop-ins say so.
func isOwn(file string) bool { return strings.Contains(path.Base(file), "pgrun") }

// IsCompared reports whether a path is one of pgrun's drop-ins, in a format that this package knows.
func IsCompared(file string) bool { return isOwn(file) && familyOf(file).parse != nil }

// FindConflicts compares pgrun's drop-ins in the directory of a file with all other files of the same program. If
// content is not empty, it stands for that file, which check mode has not written.
func FindConflicts(ctx context.Context, r modules.Reader, file, content string) ([]Conflict, error) {
	f := familyOf(file)
	if f.parse == nil {
		return nil, nil
	}
	main, hasMain, err := readOptional(ctx, r, f.main)
	if err != nil {
		return nil, err
	}
	before, after := main, ""
	if f.include != nil && hasMain {
		at := f.include.FindStringIndex(main)
		if at == nil {
			return []Conflict{{Winner: f.main, Loser: file}}, nil
		}
		before, after = main[:at[0]], main[at[1]:]
	} else if f.isMainLast {
		before, after = "", main
	}
	files, err := f.listFiles(ctx, r, file)
	if err != nil {
		return nil, err
	}
	all := f.parseFile(f.main, before)
	for _, name := range files {
		text := content
		if name != file || content == "" {
			if text, _, err = readOptional(ctx, r, name); err != nil {
				return nil, err
			}
		}
		all = append(all, f.parseFile(name, text)...)
	}
	return f.compareSettings(append(all, f.parseFile(f.main, after)...)), nil
}

// readOptional reads a file. One that is missing, or is masked by a link to /dev/null, is empty.
func readOptional(ctx context.Context, r modules.Reader, file string) (text string, exists bool, err error) {
	if file == "" {
		return "", false, nil
	}
	data, err := r.ReadFile(ctx, file, 0)
	if err == nil {
		return string(data), true, nil
	}
	if errors.Is(err, fs.ErrNotExist) {
		return "", false, nil
	}
	if stat, _ := r.Lstat(ctx, file); stat != nil && (stat.Target == "/dev/null" || stat.Mode.IsDir()) {
		return "", false, nil
	}
	return "", false, err
}

// listFiles returns the drop-ins, sorted by name. Of those with the same name, only the first directory's counts.
func (f family) listFiles(ctx context.Context, r modules.Reader, own string) ([]string, error) {
	byName := map[string]string{path.Base(own): own}
	for _, dir := range f.dirs {
		names, err := r.ReadDir(ctx, dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for _, name := range names {
			if byName[name] == "" && f.names.MatchString(name) {
				byName[name] = dir + "/" + name
			}
		}
	}
	return lists.Map(slices.Sorted(maps.Keys(byName)), func(name string) string { return byName[name] }), nil
}

func (f family) parseFile(file, text string) []setting {
	settings := f.parse(text)
	for i := range settings {
		settings[i].file = file
	}
	return settings
}

// compareSettings returns what would be in force if either side were alone, but is not.
func (f family) compareSettings(all []setting) (conflicts []Conflict) {
	inForce := resolveSettings(all)
	for _, isOurs := range []bool{true, false} {
		side := slices.DeleteFunc(slices.Clone(all), func(s setting) bool { return isOwn(s.file) != isOurs })
		for _, lost := range resolveSettings(side) {
			// A package's defaults are there to be overridden.
			if strings.HasPrefix(lost.file, "/usr/lib/") || slices.ContainsFunc(inForce, lost.isEqual) {
				continue
			}
			for _, winner := range slices.Backward(all) {
				if winner.replaces(lost) {
					conflicts = f.addConflict(conflicts, winner, lost)
					break
				}
			}
		}
	}
	return conflicts
}

func (f family) addConflict(list []Conflict, winner, lost setting) []Conflict {
	at := slices.IndexFunc(list, func(c Conflict) bool { return c.Winner == winner.file && c.Loser == lost.file })
	if at < 0 {
		at, list = len(list), append(list, Conflict{Winner: winner.file, Loser: lost.file})
	}
	key := lost.key // commands and environment variables may have secrets, so only plain settings show their values
	if winner.operation == assign && !lost.isSecret {
		key += fmt.Sprintf(" (%s instead of %s)", cmp.Or(winner.value, "the default"), cmp.Or(lost.value, "the default"))
	}
	c := &list[at]
	c.Keys = lists.AppendNew(c.Keys, key)
	if name := f.findInventoryKey(lost); name != "" && !slices.Contains(c.InventoryKeys, name) {
		c.InventoryKeys = append(c.InventoryKeys, name)
	}
	return list
}

// resolveSettings returns the settings that are in force after all were read in order.
func resolveSettings(settings []setting) (inForce []setting) {
	for _, s := range settings {
		inForce = slices.DeleteFunc(inForce, s.replaces)
		if s.operation != reset {
			inForce = append(inForce, s)
		}
	}
	return inForce
}
