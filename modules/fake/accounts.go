package fake

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/userdb"
	"github.com/pgrun/pgrun/modules"
)

// AddUser adds an account and a group with the same name and ID, without logging a change.
func (h *Host) AddUser(name string, id int, home, shell string) {
	h.appendLine("/etc/passwd", fmt.Sprintf("%s:x:%d:%d::%s:%s", name, id, id, home, shell))
	h.appendLine("/etc/group", fmt.Sprintf("%s:x:%d:", name, id))
}

func (h *Host) appendLine(path, line string) { h.Put(path, h.Content(path)+line+"\n") }

func (h *Host) readAccounts() []userdb.Account {
	return userdb.ParsePasswd([]byte(h.Content("/etc/passwd")))
}

func (h *Host) readGroups() []userdb.Group {
	return userdb.ParseGroup([]byte(h.Content("/etc/group")))
}

func (h *Host) findGroup(name string) (userdb.Group, bool) {
	groups := h.readGroups()
	return lists.Find(groups, func(g userdb.Group) bool { return g.Name == name })
}

func (h *Host) fakeGroupadd(c modules.Command) (string, error) {
	_, name := parseOptions(c.Argv[1:])
	if _, there := h.findGroup(name); there {
		return "", Exit(9, "groupadd: group '"+name+"' already exists")
	}
	h.appendLine("/etc/group", fmt.Sprintf("%s:x:%d:", name, 900-len(h.readGroups())))
	return "", nil
}

func (h *Host) fakeUseradd(c modules.Command) (string, error) {
	given, name := parseOptions(c.Argv[1:])
	for _, a := range h.readAccounts() {
		if a.Name == name {
			return "", Exit(9, "useradd: user '"+name+"' already exists")
		}
	}
	gid := 900 - len(h.readGroups())
	if wanted := given["--gid"]; wanted != "" {
		g, ok := h.findGroup(wanted)
		if !ok {
			return "", Exit(6, "useradd: group '"+wanted+"' does not exist")
		}
		gid = g.GID
	} else if _, err := h.fakeGroupadd(modules.Command{Argv: []string{"groupadd", name}}); err != nil {
		return "", err
	}
	home, shell := given["--home-dir"], given["--shell"]
	home = cmp.Or(home, "/home/"+name)
	shell = cmp.Or(shell, "/bin/sh")
	h.appendLine("/etc/passwd", fmt.Sprintf("%s:x:%d:%d::%s:%s", name, 900-len(h.readAccounts()), gid, home, shell))
	return "", h.joinGroups(name, given["--groups"])
}

func (h *Host) fakeUsermod(c modules.Command) (string, error) {
	given, name := parseOptions(c.Argv[1:])
	lines := strings.Split(strings.TrimSpace(h.Content("/etc/passwd")), "\n")
	for i, line := range lines {
		f := strings.Split(line, ":")
		if f[0] != name {
			continue
		}
		if wanted := given["--gid"]; wanted != "" {
			g, ok := h.findGroup(wanted)
			if !ok {
				return "", Exit(6, "usermod: group '"+wanted+"' does not exist")
			}
			f[3] = fmt.Sprint(g.GID)
		}
		if given["--home"] != "" {
			f[5] = given["--home"]
		}
		if given["--shell"] != "" {
			f[6] = given["--shell"]
		}
		lines[i] = strings.Join(f, ":")
		h.Put("/etc/passwd", strings.Join(lines, "\n")+"\n")
		return "", h.joinGroups(name, given["--groups"])
	}
	return "", Exit(6, "usermod: user '"+name+"' does not exist")
}

// joinGroups adds an account to a comma-separated list of groups.
func (h *Host) joinGroups(name, groups string) error {
	if groups == "" {
		return nil
	}
	lines := strings.Split(strings.TrimSpace(h.Content("/etc/group")), "\n")
	for _, wanted := range strings.Split(groups, ",") {
		i := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, wanted+":") })
		if i < 0 {
			return Exit(6, "group '"+wanted+"' does not exist")
		}
		head, members := lines[i][:strings.LastIndex(lines[i], ":")+1], lines[i][strings.LastIndex(lines[i], ":")+1:]
		if members != "" {
			members += ","
		}
		lines[i] = head + members + name
	}
	h.Put("/etc/group", strings.Join(lines, "\n")+"\n")
	return nil
}

// parseOptions parses the arguments of useradd and similar programs: options with a value, flags, and the name after
// "--".
func parseOptions(args []string) (given map[string]string, name string) {
	given = map[string]string{}
	flags := []string{"--system", "--no-create-home", "--append", "--create-home", "--user-group"}
	for i := 0; i < len(args); i++ {
		switch {
		case args[i] == "--":
		case slices.Contains(flags, args[i]):
			given[args[i]] = "yes"
		case strings.HasPrefix(args[i], "--") && i+1 < len(args):
			given[args[i]] = args[i+1]
			i++
		default:
			name = args[i]
		}
	}
	return given, name
}
