package system

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/files"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

const (
	sourcesList = "/etc/apt/sources.list"
	sourcesDir  = "/etc/apt/sources.list.d"
)

// aptRepository manages a source in apt's one-line format.
type aptRepository struct {
	Repo          string      `param:"repo,required"`
	State         string      `param:"state" choices:"present,absent"`
	Filename      string      `param:"filename"`
	Mode          module.Mode `param:"mode"`
	UpdateCache   bool        `param:"update_cache|update-cache"`
	Retries       int         `param:"update_cache_retries"`
	RetryMaxDelay int         `param:"update_cache_retry_max_delay"`
	// These concern only Python and PPAs.
	InstallPython bool   `param:"install_python_apt"`
	ValidateCerts bool   `param:"validate_certs"`
	Codename      string `param:"codename"`
}

type aptRepositoryResult struct {
	module.Result
	Repo    string   `json:"repo"`
	State   string   `json:"state"`
	Added   []string `json:"sources_added"`
	Removed []string `json:"sources_removed"`
}

// sourcesEdit is a change to a file of sources. Empty content stands for no file.
type sourcesEdit struct{ path, before, after string }

var (
	// sourceEntry captures the password of the URI, and what follows it.
	sourceEntry  = regexp.MustCompile(`^deb(?:-src)? (?:\[[^\]]*\] ?)?(?:\w+://)?(?:[^ @:]*:?([^ @]*)@)?([^ \[]\S*) \S`)
	alphanumeric = regexp.MustCompile(`[a-zA-Z0-9]+`)
)

func newAptRepository() module.Module {
	apt := newApt()
	return &aptRepository{State: present, UpdateCache: true, Retries: apt.Retries, RetryMaxDelay: apt.RetryMaxDelay}
}

// normalizeSource drops the comment and extra white space of a line.
func normalizeSource(line string) string {
	source, _, _ := strings.Cut(line, "#")
	return strings.Join(strings.Fields(source), " ")
}

func (m *aptRepository) Validate() error {
	if !sourceEntry.MatchString(normalizeSource(m.Repo)) {
		return errors.New(`repo: must have the form "deb URI SUITE COMPONENT"; for a PPA, write its URI and add its key`)
	}
	return nil
}

func (m *aptRepository) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	parts := sourceEntry.FindStringSubmatch(normalizeSource(m.Repo))
	if password := parts[1]; password != "" {
		c.Hide(password)
	}
	stem := cmp.Or(m.Filename, strings.Join(alphanumeric.FindAllString(parts[2], -1), "_"))
	edits, err := m.planEdits(ctx, c.Host, resolveAgainst(sourcesDir, stem+".list"))
	if err != nil {
		return nil, err
	}
	r := &aptRepositoryResult{Repo: m.Repo, State: m.State, Added: []string{}, Removed: []string{}}
	if err := m.applyEdits(ctx, c, r, edits); err != nil {
		for _, edit := range edits { // a source that does not work would fail every later update
			err = errors.Join(err, saveSources(context.WithoutCancel(ctx), c, r, edit.path, edit.before))
		}
		return nil, err
	}
	return r, nil
}

// planEdits looks for the source in all files. If none has it, it is added to newFile.
func (m *aptRepository) planEdits(ctx context.Context, r modules.Reader, newFile string) ([]sourcesEdit, error) {
	names, err := r.ReadDir(ctx, sourcesDir)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err != nil {
		return nil, err
	}
	var edits []sourcesEdit
	missing := m.State == present
	for _, name := range append(names, sourcesList, newFile) {
		edit := sourcesEdit{path: resolveAgainst(sourcesDir, name)}
		if !strings.HasSuffix(name, ".list") || name != newFile && edit.path == newFile {
			continue
		}
		if edit.before, err = modules.ReadText(ctx, r, edit.path); err != nil {
			return nil, err
		}
		lines, found := m.editLines(lists.Lines(edit.before))
		missing = missing && !found
		lines = appendIf(lines, missing && name == newFile, normalizeSource(m.Repo))
		if edit.after = joinLines(lines); !slices.Equal(lines, lists.Lines(edit.before)) {
			edits = append(edits, edit)
		}
	}
	return edits, nil
}

// editLines enables or removes the lines that have the source.
func (m *aptRepository) editLines(lines []string) (edited []string, found bool) {
	for _, line := range lines {
		enabled, disabled := strings.CutPrefix(strings.TrimSpace(line), "#")
		matches := normalizeSource(enabled) == normalizeSource(m.Repo)
		if matches && disabled && m.State == present {
			line = strings.TrimSpace(enabled)
		}
		edited, found = appendIf(edited, !matches || disabled || m.State == present, line), found || matches
	}
	return edited, found
}

func (m *aptRepository) applyEdits(ctx context.Context, c *module.Call, r *aptRepositoryResult,
	edits []sourcesEdit) error {
	for _, edit := range edits {
		r.Added = appendIf(r.Added, edit.before == "", edit.path)
		r.Removed = appendIf(r.Removed, edit.after == "", edit.path)
		if err := saveSources(ctx, c, r, edit.path, edit.after); err != nil {
			return err
		}
		if len(edit.after) > len(edit.before) { // only a file that gains the source gets the mode
			if err := files.SetOwnership(ctx, c, &r.Result, edit.path, files.Ownership{Mode: m.Mode}); err != nil {
				return err
			}
		}
	}
	if !r.Changed || !m.UpdateCache || c.Check {
		return nil
	}
	apt := newApt()
	apt.Retries, apt.RetryMaxDelay = m.Retries, m.RetryMaxDelay
	return apt.updateWithRetries(ctx, c)
}

func saveSources(ctx context.Context, c *module.Call, r *aptRepositoryResult, name, content string) error {
	if content == "" {
		return c.Ensure(ctx, &r.Result, modules.File{Path: name, Absent: true})
	}
	file, err := resolveSymlinks(ctx, c.Host, name)
	if err != nil {
		return err
	}
	return c.Ensure(ctx, &r.Result, modules.File{Path: file, Content: content})
}
