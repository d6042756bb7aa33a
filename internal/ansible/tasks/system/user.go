package system

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/userdb"
	"github.com/pgrun/pgrun/modules"
)

type user struct {
	Name           string       `param:"name|user,required"`
	State          string       `param:"state" choices:"present,absent"`
	UID            *int         `param:"uid"`
	NonUnique      bool         `param:"non_unique"`
	Group          string       `param:"group"`
	Groups         *[]string    `param:"groups"`
	Append         bool         `param:"append"`
	Comment        *string      `param:"comment"`
	Shell          *module.Path `param:"shell"`
	Home           module.Path  `param:"home"`
	CreateHome     bool         `param:"create_home|createhome"`
	MoveHome       bool         `param:"move_home"`
	Skeleton       string       `param:"skeleton"`
	Umask          string       `param:"umask"`
	System         bool         `param:"system"`
	Password       *string      `param:"password"`
	UpdatePassword string       `param:"update_password" choices:"always,on_create"`
	Lock           *bool        `param:"password_lock"`
	Expires        *float64     `param:"expires"`
	ExpireMin      *int         `param:"password_expire_min"`
	ExpireMax      *int         `param:"password_expire_max"`
	ExpireWarn     *int         `param:"password_expire_warn"`
	Remove         bool         `param:"remove"`
	Force          bool         `param:"force"`
	keyPair
}

type userResult struct {
	module.Result
	*accountResult
	*keyResult
	Name       string  `json:"name"`
	State      string  `json:"state"`
	Groups     *string `json:"groups,omitempty"`
	Password   string  `json:"password,omitempty"`
	System     *bool   `json:"system,omitempty"`
	CreateHome *bool   `json:"create_home,omitempty"`
	Append     *bool   `json:"append,omitempty"`
	MoveHome   *bool   `json:"move_home,omitempty"`
	Force      *bool   `json:"force,omitempty"`
	Remove     *bool   `json:"remove,omitempty"`
}

// accountResult is a line of /etc/passwd.
type accountResult struct {
	UID     int    `json:"uid"`
	GID     int    `json:"group"`
	Comment string `json:"comment"`
	Home    string `json:"home"`
	Shell   string `json:"shell"`
}

var loginModes = regexp.MustCompile(`(?m)^(HOME_MODE|UMASK)\s+([0-7]+)\s*$`)

func newUser() module.Module {
	return &user{State: present, CreateHome: true, UpdatePassword: "always", keyPair: keyPair{KeyType: "rsa"}}
}

func (m *user) Validate() error {
	switch {
	case m.Name == "" || strings.ContainsAny(m.Name, ":\n"):
		return fmt.Errorf("name: %q is not a valid user name", m.Name)
	case m.Password != nil && strings.ContainsAny(*m.Password, ":\n"):
		return errors.New("password: contains a colon or a line break, so it is not a hash; use the password_hash filter")
	case m.Append && m.Groups == nil:
		return errors.New(`"append" needs the "groups" parameter`)
	}
	return nil
}

func (m *user) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	r := &userResult{Name: m.Name, State: m.State}
	m.maskSecrets(c, r)
	have, err := findAccount(ctx, c.Host, m.Name)
	switch {
	case err != nil:
		return nil, err
	case m.State == absent && have == nil:
		return r, nil
	case m.State == absent:
		r.Force, r.Remove = &m.Force, &m.Remove
		argv := appendIf(appendIf([]string{"userdel"}, m.Force, "--force"), m.Remove, "--remove")
		return r, c.Make(ctx, &r.Result, m.accountChange(c, present, argv))
	case have == nil && c.Check: // an earlier task may create its groups
		recordChange(&r.Result, &modules.Change{Summary: absent})
		return r, nil
	}
	if err := m.ensureAccount(ctx, c, r, have); err != nil {
		return nil, err
	}
	return r, m.ensureHomeAndKey(ctx, c, r)
}

func (m *user) maskSecrets(c *module.Call, r *userResult) {
	if m.Passphrase != "" {
		c.Hide(m.Passphrase)
	}
	if m.Password == nil {
		return
	}
	r.Password = "NOT_LOGGING_PASSWORD"
	if hash := strings.Trim(*m.Password, "!*"); hash != "" {
		c.Hide(hash)
		if !strings.HasPrefix(hash, "$") {
			c.Warn("the password of " + m.Name + " is not a hash, so nobody can log in with it: use password_hash")
		}
	}
}

// accountChange returns a change that runs a shadow-utils program on the account.
func (m *user) accountChange(c *module.Call, why string, argv []string) *modules.Change {
	return commandChange(why, newCommand(c, append(argv, "--", m.Name)...))
}

// ensureHomeAndKey creates the home directory and SSH key of an existing account, if the task requests them.
func (m *user) ensureHomeAndKey(ctx context.Context, c *module.Call, r *userResult) error {
	have, err := findAccount(ctx, c.Host, m.Name)
	if err != nil {
		return err
	}
	if r.accountResult = have; have == nil {
		return fmt.Errorf("user %s is not in /etc/passwd after useradd", m.Name)
	}
	if m.Groups != nil {
		r.Groups = new(strings.Join(*m.Groups, ","))
	}
	if m.CreateHome {
		if err := m.makeHome(ctx, c, r); err != nil {
			return err
		}
	}
	if !m.Generate {
		return nil
	}
	return m.ensureKey(ctx, c, r, m.Force)
}

// makeHome creates the missing home directory of an existing account. The skeleton is copied as the user, not as root.
func (m *user) makeHome(ctx context.Context, c *module.Call, r *userResult) error {
	existing, err := modules.Lookup(ctx, c.Host, r.Home)
	if err != nil {
		return err
	}
	if existing != nil {
		return nil
	}
	mode, err := homeMode(ctx, c.Host)
	if err != nil {
		return err
	}
	fill := newCommand(c, "cp", "-RP", "--preserve=mode,timestamps", "--", cmp.Or(m.Skeleton, "/etc/skel")+"/.", r.Home)
	fill.User = m.Name
	apply := func(ctx context.Context, h modules.Host) error {
		if err := h.MakeDir(ctx, r.Home, ownedBy(r.UID, r.GID, mode)); err != nil {
			return err
		}
		if _, err := h.Exec(ctx, fill); err != nil {
			return err
		}
		return h.SetAttributes(ctx, r.Home, modules.Attributes{Mode: mode})
	}
	return c.Make(ctx, &r.Result, &modules.Change{Summary: "no home directory", Apply: apply})
}

func homeMode(ctx context.Context, r modules.Reader) (fs.FileMode, error) {
	settings, err := modules.ReadText(ctx, r, "/etc/login.defs")
	mode := fs.FileMode(0o755)
	for _, setting := range loginModes.FindAllStringSubmatch(settings, -1) {
		bits, _ := strconv.ParseUint(setting[2], 8, 12) // the regexp matches only octal digits
		if setting[1] == "HOME_MODE" {
			return fs.FileMode(bits), nil
		}
		mode = 0o777 &^ fs.FileMode(bits)
	}
	return mode, err
}

func ownedBy(uid, gid int, mode fs.FileMode) modules.Attributes {
	return modules.Attributes{Owner: strconv.Itoa(uid), Group: strconv.Itoa(gid), Mode: mode}
}

// findAccount returns a user's account, or nil if it does not exist.
func findAccount(ctx context.Context, r modules.Reader, name string) (*accountResult, error) {
	line, err := readUserEntry(ctx, r, "/etc/passwd", name)
	if err != nil {
		return nil, err
	}
	for _, a := range userdb.ParsePasswd([]byte(strings.Join(line, ":"))) {
		return &accountResult{a.UID, a.GID, line[4], a.Home, a.Shell}, nil
	}
	return nil, nil
}

// readUserEntry returns the fields of a user's line in /etc/passwd or /etc/shadow.
func readUserEntry(ctx context.Context, r modules.Reader, file, name string) ([]string, error) {
	text, err := modules.ReadText(ctx, r, file)
	for _, line := range lists.Lines(text) {
		if strings.HasPrefix(line, name+":") {
			return strings.Split(line, ":"), nil
		}
	}
	return nil, err
}
