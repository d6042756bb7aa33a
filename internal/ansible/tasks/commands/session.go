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

// variables are an environment.
type variables map[string]string

func (v variables) add(list []string) variables {
	for _, pair := range list {
		name, text, _ := strings.Cut(pair, "=")
		v[name] = text
	}
	return v
}

func (v variables) list() []string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(v)) {
		list = append(list, name+"="+v[name])
	}
	return list
}

func session(c *module.Call) (env []string, folder string) {
	if machine, ok := c.Host.(modules.Machine); ok {
		return machine.Session()
	}
	return nil, ""
}

// environment returns that of the task's programs. Another user than that of this process gets what sudo leaves.
func environment(c *module.Call) variables {
	env := variables{
		"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8",
		"HOME": c.User.Home, "USER": c.User.Name, "LOGNAME": c.User.Name, "SHELL": c.User.Shell,
	}
	list, _ := session(c)
	own := variables{}.add(list)
	for name, text := range own {
		if own["USER"] == c.User.Name || slices.Contains([]string{"SUDO_USER", "SUDO_UID", "SUDO_GID", "LANG"}, name) {
			env[name] = text
		}
	}
	return env.add(c.Env)
}

// absolute returns a path as the task's programs see it. They start in the folder of the login, if their user
// may read it.
func absolute(ctx context.Context, c *module.Call, name module.Path) string {
	if path.IsAbs(string(name)) {
		return path.Clean(string(name))
	}
	_, login := session(c)
	for _, folder := range []string{login, c.User.Home} {
		if _, err := c.Host.ReadDir(ctx, folder); err == nil && folder != "" {
			return path.Join(folder, string(name))
		}
	}
	return path.Join("/", string(name))
}

// exists reports whether a pattern matches a path. One that is not absolute begins at folder.
func exists(ctx context.Context, r modules.Reader, folder, pattern string) (bool, error) {
	if path.IsAbs(pattern) {
		folder = "/"
	}
	first, rest, _ := strings.Cut(strings.TrimLeft(pattern, "/"), "/")
	if first == "" {
		_, err := r.Lstat(ctx, folder)
		return err == nil, unlessMissing(err)
	}
	if !strings.ContainsAny(first, "*?[") {
		return exists(ctx, r, path.Join(folder, first), strings.TrimLeft(rest, "/"))
	}
	names, err := r.ReadDir(ctx, folder)
	if err != nil {
		return false, unlessMissing(err)
	}
	for _, name := range names {
		matches, _ := path.Match(strings.ReplaceAll(first, "[!", "[^"), name) // a broken pattern matches nothing
		if !matches || name[0] == '.' && first[0] != '.' {
			continue
		}
		if found, _ := exists(ctx, r, path.Join(folder, name), strings.TrimLeft(rest, "/")); found {
			return true, nil
		}
	}
	return false, nil
}

// unlessMissing drops the error of a path that is not there for the user.
func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR) {
		return nil
	}
	return err
}

// dial connects as the task's user.
func dial(ctx context.Context, c *module.Call, network, address string) (net.Conn, error) {
	machine, ok := c.Host.(modules.Machine)
	if !ok {
		return nil, errors.New("pgrun makes connections only from machines that run Linux")
	}
	return machine.Dial(ctx, network, address, c.User.UID)
}
