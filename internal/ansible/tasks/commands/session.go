package commands

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"net"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/modules"
)

// environ is a set of environment variables.
type environ map[string]string

func (v environ) add(list []string) environ {
	for _, pair := range list {
		name, text, _ := strings.Cut(pair, "=")
		v[name] = text
	}
	return v
}

func (v environ) list() []string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(v)) {
		list = append(list, name+"="+v[name])
	}
	return list
}

func loginSession(c *module.Call) (env []string, dir string) {
	if machine, ok := c.Host.(modules.Machine); ok {
		return machine.Session()
	}
	return nil, ""
}

// taskEnvironment returns the environment for the task's programs. If the task's user differs from the user of this
// process, only the variables that sudo would preserve are passed on.
func taskEnvironment(c *module.Call) environ {
	env := environ{
		"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8",
		"HOME": c.User.Home, "USER": c.User.Name, "LOGNAME": c.User.Name, "SHELL": c.User.Shell,
	}
	list, _ := loginSession(c)
	own := environ{}.add(list)
	for name, text := range own {
		if own["USER"] == c.User.Name || slices.Contains([]string{"SUDO_USER", "SUDO_UID", "SUDO_GID", "LANG"}, name) {
			env[name] = text
		}
	}
	return env.add(c.Env)
}

// absolutePath resolves a path against the task's working directory.
func absolutePath(ctx context.Context, c *module.Call, name module.Path) string {
	if path.IsAbs(string(name)) {
		return path.Clean(string(name))
	}
	_, login := loginSession(c)
	// Prefer the login session's directory. If the task's user cannot read it, use that user's home.
	for _, dir := range []string{login, c.User.Home} {
		if _, err := c.Host.ReadDir(ctx, dir); err == nil && dir != "" {
			return path.Join(dir, string(name))
		}
	}
	return path.Join("/", string(name))
}

// globExists reports whether any path matches a pattern. A relative pattern starts at dir.
func globExists(ctx context.Context, r modules.Reader, dir, pattern string) (bool, error) {
	if path.IsAbs(pattern) {
		dir = "/"
	}
	first, rest, _ := strings.Cut(strings.TrimLeft(pattern, "/"), "/")
	if first == "" {
		_, err := r.Lstat(ctx, dir)
		return err == nil, ignoreMissing(err)
	}
	if !strings.ContainsAny(first, "*?[") {
		return globExists(ctx, r, path.Join(dir, first), strings.TrimLeft(rest, "/"))
	}
	names, err := r.ReadDir(ctx, dir)
	if err != nil {
		return false, ignoreMissing(err)
	}
	for _, name := range names {
		matches, _ := path.Match(strings.ReplaceAll(first, "[!", "[^"), name) // a malformed pattern matches nothing
		if !matches || name[0] == '.' && first[0] != '.' {
			continue
		}
		if found, _ := globExists(ctx, r, path.Join(dir, name), strings.TrimLeft(rest, "/")); found {
			return true, nil
		}
	}
	return false, nil
}

// ignoreMissing drops the error for a path that is missing or inaccessible to the user.
func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR) {
		return nil
	}
	return err
}

// dialAsUser connects as the task's user.
func dialAsUser(ctx context.Context, c *module.Call, network, address string) (net.Conn, error) {
	machine, ok := c.Host.(modules.Machine)
	if !ok {
		return nil, errors.New("pgrun makes connections only from machines that run Linux")
	}
	return machine.Dial(ctx, network, address, c.User.UID)
}
