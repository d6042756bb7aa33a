package census

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

// Need is a file outside the data directory that a database needs on every member. Replication does not copy it.
type Need struct {
	Paths  []string // any one of them suffices; the first is the usual one
	Advice string   // describes what needs the file, and how to install it
}

// MissingFiles returns advice for each file that the databases need and that this host lacks for a major version. The
// advice omits the host name, so that the report shows it once for all members.
func (c *Census) MissingFiles(ctx context.Context, r modules.Reader, major int) ([]string, error) {
	var advice []string
	found := map[string]bool{}
	for _, need := range c.Needs(major) {
		for _, file := range need.Paths {
			if _, known := found[file]; known {
				continue
			}
			info, err := modules.Lookup(ctx, r, file)
			if err != nil {
				return nil, err
			}
			found[file] = info != nil
		}
		if !slices.ContainsFunc(need.Paths, func(file string) bool { return found[file] }) {
			advice = append(advice, need.Advice)
		}
	}
	return advice, nil
}

// Needs returns the files that the databases need: extension control files, libraries for functions and slots, and text
// search dictionary files. The paths are those of Debian's packages for the given major version.
func (c *Census) Needs(major int) (list []Need) {
	share := fmt.Sprintf("/usr/share/postgresql/%d", major)
	add := func(paths []string, format string, args ...any) {
		list = append(list, Need{Paths: paths, Advice: fmt.Sprintf(format, args...)})
	}
	for _, d := range c.Databases {
		for _, e := range d.Extensions {
			add([]string{share + "/extension/" + e.Name + ".control"},
				"the database %s uses the extension %s, but PostgreSQL %d lacks it: add its package for that version to "+
					"postgres.packages, or drop the extension", d.Name, e.Name, major)
		}
		for _, library := range d.Libraries {
			paths := c.libraryPaths(library, major)
			add(paths, "functions of the database %s need the library %s: add a package that provides it to "+
				"postgres.packages, or update or drop their extension", d.Name, paths[0])
		}
		for _, dictionary := range d.Dictionaries {
			for _, file := range dictionary.dataFiles() {
				file = share + "/tsearch_data/" + file
				add([]string{file}, "the text search dictionary %s of the database %s needs the file %s: copy it to every "+
					"member, or drop the dictionary", dictionary.Name, d.Name, file)
			}
		}
	}
	for _, slot := range c.Slots {
		paths := c.libraryPaths(slot.Plugin, major)
		add(paths, "the logical slot %s needs the library %s: add its package to postgres.packages", slot.Name, paths[0])
	}
	return list
}

// libraryPaths returns where the server looks for a library.
func (c *Census) libraryPaths(name string, major int) (paths []string) {
	directories := []string{""}
	if !strings.Contains(name, "/") {
		directories = strings.Split(cmp.Or(c.Settings["dynamic_library_path"], "$libdir"), ":")
	}
	libdir := fmt.Sprintf("/usr/lib/postgresql/%d/lib", major)
	for _, directory := range directories {
		file := path.Join("/", strings.Replace(path.Join(directory, name), "$libdir", libdir, 1))
		paths = append(paths, strings.TrimSuffix(file, ".so")+".so", file)
	}
	return paths
}

var dictionaryOption = regexp.MustCompile(`"?(\w+)"? = '?([^', ]+)`)

// dataFiles returns the names of the files in tsearch_data that the dictionary reads.
func (d Dictionary) dataFiles() (names []string) {
	suffixes := map[string]string{
		"stopwords": ".stop", "dictfile": ".dict", "afffile": ".affix", "synonyms": ".syn", "rules": ".rules",
	}
	if d.Template == "thesaurus" {
		suffixes["dictfile"] = ".ths"
	}
	for _, option := range dictionaryOption.FindAllStringSubmatch(d.Options, -1) {
		if suffix, isFile := suffixes[strings.ToLower(option[1])]; isFile {
			names = append(names, option[2]+suffix)
		}
	}
	return names
}
