package aptrepo

import (
	"context"
	"errors"
	"io/fs"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// source is an apt source on the host.
type source struct {
	uris, suites []string
	options      map[string]string // by name, in lower case
}

// refuseConflict fails if another file lists the same repository with a different key or other checks: apt would then
// read no sources at all.
func refuseConflict(ctx context.Context, t *runner.Target, ours apt.Repository) error {
	files, err := sourceFiles(ctx, t)
	if err != nil {
		return err
	}
	aptVersion, err := apt.InstalledVersion(ctx, t, "apt")
	if err != nil {
		return err
	}
	for _, file := range files {
		text, err := t.ReadFile(ctx, file, modules.MaxFile)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		for _, s := range parseSources(file, string(text)) {
			uri, suite := s.findOverlap(ours)
			if conflict := s.findConflict(file, aptVersion); uri != "" && conflict != "" {
				return runner.Refusing("%s on %s already lists the repository %s %s, %s",
					file, t.Host.Name, uri, suite, conflict).
					Because("with such a conflict, apt reads no source at all").
					Next("remove the entry from that file, since pgrun adds the repository itself").
					Next("or keep the entry, and tell pgrun to add no repository (apt_repo: {source: distribution})")
			}
		}
	}
	return nil
}

// sourceFiles returns apt's source files, except pgrun's.
func sourceFiles(ctx context.Context, r modules.Reader) ([]string, error) {
	names, err := r.ReadDir(ctx, sourcesDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	files := []string{"/etc/apt/sources.list"}
	for _, name := range names {
		if ending := path.Ext(name); name != ownSources && (ending == ".list" || ending == ".sources") {
			files = append(files, path.Join(sourcesDir, name))
		}
	}
	return files, nil
}

// findConflict describes how a source of the same repository conflicts with pgrun's, or returns "". apt accepts an
// entry without a time limit only before those that have one. Before version 3, the same holds for the key.
func (s source) findConflict(file, aptVersion string) string {
	isAfterOurs := path.Dir(file) == sourcesDir && path.Base(file) > ownSources
	switch key := s.options["signed-by"]; {
	case key == "" && isAfterOurs && versions.Older(aptVersion, "3"):
		return "without a signing key"
	case key != "" && key != ownKey:
		return "with a different signing key"
	}
	names := []string{"trusted", "check-valid-until", "check-date"}
	if !isAfterOurs {
		names = append(names, "valid-until-min", "valid-until-max", "date-max-future")
	}
	if path.Ext(file) == ".list" { // apt ignores these in the deb822 format
		switches := []string{"allow-insecure", "allow-weak", "allow-downgrade-to-insecure", "inrelease-path"}
		names = append(names, slices.DeleteFunc(switches, func(name string) bool { return isOff(s.options[name]) })...)
	}
	for _, name := range names {
		if s.options[name] != "" {
			return "with the option " + name
		}
	}
	return ""
}

func isOff(value string) bool {
	return slices.Contains([]string{"no", "false", "off", "0"}, strings.ToLower(value))
}

// identifyRepository returns what apt compares of a URI: neither the scheme nor the credentials.
func identifyRepository(uri string) string {
	if u, err := url.Parse(uri); err == nil {
		uri = u.Host + u.Path
	}
	return strings.TrimRight(uri, "/")
}

// findOverlap returns the location and suite that the source shares with a repository, or "" if there are none.
func (s source) findOverlap(ours apt.Repository) (uri, suite string) {
	for _, uri := range s.uris {
		same := func(other string) bool { return identifyRepository(other) == identifyRepository(uri) }
		if !slices.ContainsFunc(ours.URIs, same) {
			continue
		}
		for _, suite := range s.suites {
			if slices.Contains(ours.Suites, suite) {
				return identifyRepository(uri), suite
			}
		}
	}
	return "", ""
}

func parseSources(file, text string) []source {
	if path.Ext(file) == ".list" {
		return parseLines(text)
	}
	return parseStanzas(text)
}

// parseLines parses apt's one-line format: "deb [arch=amd64 signed-by=/a/key.asc] https://a/ suite component".
func parseLines(text string) []source {
	var list []source
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(strings.ReplaceAll(line, "\t", " "), "#")
		kind, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		if kind != "deb" && kind != "deb-src" {
			continue
		}
		s := source{options: map[string]string{}}
		if options, after, ok := strings.Cut(rest, "]"); ok {
			rest = after
			for option := range strings.FieldsSeq(strings.TrimLeft(options, " [")) {
				name, value, _ := strings.Cut(option, "=")
				s.options[strings.ToLower(name)] = value
			}
		}
		if words := strings.Fields(rest); len(words) > 1 {
			s.uris, s.suites = words[:1], words[1:2]
			list = append(list, s)
		}
	}
	return list
}

// parseStanzas parses the deb822 format: fields may span lines, and an empty line separates sources.
func parseStanzas(text string) []source {
	var list []source
	fields, field := map[string]string{}, ""
	for line := range strings.Lines(text + "\n\n") {
		switch {
		case strings.TrimSpace(line) == "":
			if len(fields) > 0 && !isOff(fields["enabled"]) {
				list = append(list, source{strings.Fields(fields["uris"]), strings.Fields(fields["suites"]), fields})
			}
			fields, field = map[string]string{}, ""
		case line[0] == '#':
		case line[0] == ' ' || line[0] == '\t':
			fields[field] += " " + strings.TrimSpace(line)
		default:
			name, value, _ := strings.Cut(line, ":")
			field = strings.ToLower(name)
			fields[field] = strings.TrimSpace(value)
		}
	}
	return list
}
