package module

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/userdb"
	"github.com/pgrun/pgrun/internal/host/sysinfo"
)

// Environ is a set of environment variables.
type Environ map[string]string

func (v Environ) add(list []string) Environ {
	for _, pair := range list {
		name, text, _ := strings.Cut(pair, "=")
		v[name] = text
	}
	return v
}

// List returns sorted NAME=value pairs.
func (v Environ) List() []string {
	return lists.Map(slices.Sorted(maps.Keys(v)), func(name string) string { return name + "=" + v[name] })
}

func (c *Call) loginSession() (env []string, dir string) {
	if machine, ok := c.Host.(sysinfo.Machine); ok {
		return machine.Session()
	}
	return nil, ""
}

// Environment returns the environment for the task's programs. If the task's user differs from the user of this
// process, only the variables that sudo would preserve are passed on.
func (c *Call) Environment() Environ {
	env := Environ{
		"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8",
		"HOME": c.User.Home, "USER": c.User.Name, "LOGNAME": c.User.Name, "SHELL": c.User.Shell,
	}
	if c.LoginEnv != nil {
		return env.add(c.LoginEnv).add(c.Env)
	}
	list, _ := c.loginSession()
	own := Environ{}.add(list)
	for name, text := range own {
		if own["USER"] == c.User.Name || slices.Contains([]string{"SUDO_USER", "SUDO_UID", "SUDO_GID", "LANG"}, name) {
			env[name] = text
		}
	}
	return env.add(c.Env)
}

// AbsolutePath resolves a path against the task's working directory.
func (c *Call) AbsolutePath(ctx context.Context, name Path) string {
	if path.IsAbs(string(name)) {
		return path.Clean(string(name))
	}
	_, login := c.loginSession()
	// Prefer the login session's directory. If the task's user cannot read it, use that user's home.
	for _, dir := range []string{login, c.User.Home} {
		if dir == "" {
			continue
		}
		if _, err := c.Host.ReadDir(ctx, dir); err == nil {
			return path.Join(dir, string(name))
		}
	}
	return path.Join("/", string(name))
}

// Dial connects as the task's user.
func (c *Call) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	machine, ok := c.Host.(sysinfo.Machine)
	if !ok {
		return nil, errors.New("pgrun makes connections only from machines that run Linux")
	}
	return machine.Dial(ctx, network, address, c.User.UID)
}

var environmentVariable = regexp.MustCompile(`\$(\w+|\{[^}]*\})`)

// ExpandPath expands $NAME and ${NAME}, and then a leading ~ or ~user. What is not defined stays as written.
func (c *Call) ExpandPath(ctx context.Context, name string) string {
	if !strings.ContainsAny(name, "$~") {
		return name
	}
	env := c.Environment()
	return c.ExpandHome(ctx, environmentVariable.ReplaceAllStringFunc(name, func(written string) string {
		if text, set := env[strings.Trim(written, "${}")]; set {
			return text
		}
		return written
	}))
}

// ExpandHome expands ~ or ~user at the start of a path.
func (c *Call) ExpandHome(ctx context.Context, name string) string {
	first, _, _ := strings.Cut(name, "/")
	user, tilde := strings.CutPrefix(first, "~")
	if !tilde {
		return name
	}
	return cmp.Or(c.findHome(ctx, user), first) + name[len(first):]
}

// findHome returns the home directory of a user, or "". The user "" is the task's.
func (c *Call) findHome(ctx context.Context, user string) string {
	if user == "" {
		return c.Environment()["HOME"]
	}
	accounts, _ := userdb.ReadAccounts(ctx, c.Host) // on error the path is not expanded
	for _, account := range accounts {
		if account.Name == user {
			return account.Home
		}
	}
	return ""
}
