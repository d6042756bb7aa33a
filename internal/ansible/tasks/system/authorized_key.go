package system

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

type authorizedKey struct {
	User      string      `param:"user,required"`
	Key       string      `param:"key,required"`
	State     string      `param:"state" choices:"present,absent"`
	Path      module.Path `param:"path"`
	ManageDir bool        `param:"manage_dir"`
	Exclusive bool        `param:"exclusive"`
	Options   *string     `param:"key_options"`
	Comment   *string     `param:"comment"`
}

type authorizedKeyResult struct {
	module.Result
	User      string  `json:"user"`
	Key       string  `json:"key"`
	State     string  `json:"state"`
	Keyfile   string  `json:"keyfile"`
	ManageDir bool    `json:"manage_dir"`
	Exclusive bool    `json:"exclusive"`
	Options   *string `json:"key_options"`
	Comment   *string `json:"comment"`
}

// keyLine is a line of authorized_keys. If the line has no key, id holds the whole line and kind is "".
type keyLine struct{ options, kind, id, comment string }

var (
	keyForm = regexp.MustCompile(
		`^((?:[^"]|"(?:[^"\\]|\\.)*")*?\s)??((?:sk-)?(?:ssh|ecdsa-sha2|rsa-sha2)-[\w@.-]+)\s+(\S+)(.*)$`)
	keyOption = regexp.MustCompile(`(?:[^,"]|"(?:[^"\\]|\\.)*")+`)
)

func newAuthorizedKey() module.Module { return &authorizedKey{State: present, ManageDir: true} }

func parseKey(line string) keyLine {
	text := strings.TrimSpace(line)
	parts := keyForm.FindStringSubmatch(text)
	if parts == nil || strings.HasPrefix(text, "#") {
		return keyLine{id: line}
	}
	return keyLine{strings.TrimSpace(parts[1]), parts[2], parts[3], strings.Join(strings.Fields(parts[4]), " ")}
}

// String formats the line. As in Ansible, a key without a comment has a trailing space.
func (k keyLine) String() string {
	if k.kind == "" {
		return k.id
	}
	return strings.TrimLeft(k.options+" ", " ") + k.kind + " " + k.id + " " + k.comment
}

func (k keyLine) sameKey(other keyLine) bool { return k.id == other.id }

// equal compares two lines, ignoring the order of options.
func (k keyLine) equal(other keyLine) bool {
	for _, line := range []*keyLine{&k, &other} {
		line.options = strings.Join(slices.Sorted(slices.Values(keyOption.FindAllString(line.options, -1))), ",")
	}
	return k == other
}

func (m *authorizedKey) Validate() error {
	for _, text := range []*string{m.Options, m.Comment} {
		if text != nil && strings.Contains(strings.TrimSpace(*text), "\n") {
			return fmt.Errorf("key_options and comment must be one line each, not %q", *text)
		}
	}
	return nil
}

// Run updates the authorized_keys file. It does not follow symlinks in the user's home directory: modules.Host rejects
// a symlink if other users can write to its directory.
func (m *authorizedKey) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	wanted, err := m.wantedKeys(ctx, c)
	if err != nil {
		return nil, err
	}
	owner, err := findAccount(ctx, c.Host, m.User)
	if err != nil {
		return nil, err
	}
	if owner == nil && (!c.Check || m.Path == "") {
		return nil, modules.Hint(fmt.Errorf("there is no user %s", m.User),
			"create the account with the user module; with --check, the user must already exist unless \"path\" is set")
	}
	owner = cmp.Or(owner, &accountResult{})
	file := cmp.Or(string(m.Path), path.Join(owner.Home, ".ssh/authorized_keys"))
	r := &authorizedKeyResult{
		User: m.User, Key: m.Key, State: m.State, Keyfile: file,
		ManageDir: m.ManageDir, Exclusive: m.Exclusive, Options: m.Options, Comment: m.Comment,
	}
	before, err := modules.ReadText(ctx, c.Host, file)
	if err != nil {
		return nil, err
	}
	after, changed := m.editKeys(before, wanted)
	if !changed {
		return r, nil
	}
	dir := modules.Directory{Path: path.Dir(file), Attributes: ownedBy(owner.UID, owner.GID, 0o700)}
	if err := m.makeDir(ctx, c, r, dir); err != nil {
		return nil, err
	}
	keys := modules.File{Path: file, Content: after, Attributes: ownedBy(owner.UID, owner.GID, 0o600)}
	return r, c.Ensure(ctx, &r.Result, keys)
}

func (m *authorizedKey) makeDir(ctx context.Context, c *module.Call, r module.Outcome, d modules.Directory) error {
	switch {
	case m.ManageDir:
		return c.Ensure(ctx, r.Common(), d)
	case c.Check:
		return nil
	}
	return modules.MakeMissingDir(ctx, c.Host, d.Path)
}

func (m *authorizedKey) wantedKeys(ctx context.Context, c *module.Call) ([]keyLine, error) {
	text := m.Key
	if isURL(text) {
		var err error
		if text, err = fetchKey(ctx, c.Host, text); err != nil {
			return nil, err
		}
	}
	var keys []keyLine
	for at, line := range lists.Lines(text) {
		if strings.TrimSpace(line) == "" || strings.HasPrefix(line, "#") {
			continue
		}
		key := parseKey(line)
		if key.kind == "" { // do not print the line: it may be a private key
			return nil, fmt.Errorf("invalid key specified: line %d is not the text of a .pub file", at+1)
		}
		key.options = strings.TrimSpace(*cmp.Or(m.Options, &key.options))
		key.comment = strings.TrimSpace(*cmp.Or(m.Comment, &key.comment))
		keys = append(keys, key)
	}
	return keys, nil
}

// editKeys returns the new file content. New and changed keys are appended at the end.
func (m *authorizedKey) editKeys(before string, wanted []keyLine) (after string, changed bool) {
	old := lists.Map(lists.Lines(before), parseKey)
	keys := slices.Clone(old)
	for _, key := range wanted {
		if m.State == absent || !slices.ContainsFunc(keys, key.equal) {
			keys = slices.DeleteFunc(keys, key.sameKey)
			if m.State == present {
				keys = append(keys, key)
			}
		}
	}
	if m.State == present && m.Exclusive {
		keys = slices.DeleteFunc(keys, func(key keyLine) bool { return !slices.ContainsFunc(wanted, key.sameKey) })
	}
	for _, key := range keys {
		after += key.String() + "\n"
	}
	return after, !slices.Equal(old, keys)
}
