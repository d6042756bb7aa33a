package options

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// directRepo matches the repositories that a host opens itself. Another host's has its options there.
var directRepo = regexp.MustCompile(`(?m)^(repo\d+-)path=`)

type section struct {
	name  string
	lines []string
}

// file is a configuration. Its last section is the stanza's, by which pgrun recognizes the file's cluster.
type file []*section

func (f *file) findOrAdd(name string) *section {
	i := slices.IndexFunc(*f, func(s *section) bool { return s.name == name })
	if i < 0 {
		i = len(*f) - 1
		*f = slices.Insert(*f, i, &section{name: name})
	}
	return (*f)[i]
}

// Merge returns a configuration of pgrun's with the options in place of its defaults, and each section once.
func (s Sections) Merge(text string, isGuest bool) string {
	parts := strings.Split(text, "\n[")
	f := file{parseSection(parts[len(parts)-1])}
	for _, part := range parts[1 : len(parts)-1] {
		parsed := parseSection(part)
		into := f.findOrAdd(parsed.name)
		into.lines = append(into.lines, parsed.lines...)
	}
	list := s.listFor(text, isGuest)
	for _, o := range list {
		for _, known := range f {
			if o.section == global || o.section == known.name { // a default for one command would hide a global option
				known.lines = slices.DeleteFunc(known.lines, func(line string) bool { return strings.HasPrefix(line, o.name+"=") })
			}
		}
	}
	for _, o := range list {
		into := f.findOrAdd(o.section)
		for _, v := range o.values {
			into.lines = append(into.lines, o.name+"="+v.text+"\n")
		}
	}
	parts = parts[:1]
	for _, known := range f {
		parts = append(parts, known.name+"]\n"+strings.Join(known.lines, ""))
	}
	return strings.Join(parts, "\n[")
}

func parseSection(text string) *section {
	name, body, _ := strings.Cut(text, "]\n")
	return &section{name, slices.Collect(strings.Lines(body))}
}

// listFor returns the options with the names and sections that they have in a configuration.
func (s Sections) listFor(text string, isGuest bool) (list []option) {
	for _, o := range s.list() {
		if o.section != global {
			o.section = global + ":" + o.section
		}
		switch name, isOfRepo := strings.CutPrefix(o.name, "repo-"); {
		case isOfRepo:
			for _, repo := range directRepo.FindAllStringSubmatch(text, -1) {
				list = append(list, option{o.section, repo[1] + name, o.values})
			}
		case !isGuest || !strings.HasPrefix(name, "log-"): // a guest cannot write to the directory of logs
			list = append(list, o)
		}
	}
	return list
}
