package system

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/userdb"
	"github.com/pgrun/pgrun/modules"
)

// The fields of /etc/shadow.
const (
	shadowHash, shadowMin, shadowMax, shadowWarn, shadowExpiry, shadowFields = 1, 3, 4, 5, 7, 9
)

// ensureAccount creates the user, or updates the attributes that differ. The argument "have" is the current account, or
// nil for a new user.
func (m *user) ensureAccount(ctx context.Context, c *module.Call, r *userResult, have *accountResult) error {
	groups, err := userdb.ReadGroups(ctx, c.Host)
	if err != nil {
		return err
	}
	primary, others, err := m.resolveGroups(groups)
	if err != nil {
		return err
	}
	var change *modules.Change
	if have == nil {
		r.System, r.CreateHome = &m.System, &m.CreateHome
		change = m.accountChange(c, absent, m.useraddArgv(groups, others))
	} else {
		r.Append, r.MoveHome = &m.Append, &m.MoveHome
		options := append(m.passwdOptions(have), m.groupOptions(groups, others)...)
		options = appendIf(options, m.Group != "" && primary != have.GID, "--gid", strconv.Itoa(primary))
		if len(options) > 0 {
			change = m.accountChange(c, "usermod "+strings.Join(options, " "), append([]string{"usermod"}, options...))
		}
	}
	if err := c.Make(ctx, &r.Result, change); err != nil {
		return err
	}
	return m.ensureShadow(ctx, c, r, have == nil)
}

// resolveGroups returns the ID of the primary group, and the names of the supplementary groups.
func (m *user) resolveGroups(groups []userdb.Group) (primary int, others []string, err error) {
	wanted := []string{m.Group}
	if m.Groups != nil {
		wanted = append(wanted, strings.Split(strings.Join(*m.Groups, ","), ",")...)
	}
	for i, name := range wanted {
		name = strings.TrimSpace(name)
		at := slices.IndexFunc(groups, func(g userdb.Group) bool {
			return g.Name == name || strconv.Itoa(g.GID) == name
		})
		switch {
		case name == "":
		case at < 0:
			//nolint:revive,staticcheck // Ansible's wording
			return 0, nil, modules.Hint(fmt.Errorf("Group %s does not exist", name),
				"create the group first with the group module")
		case i == 0:
			primary = groups[at].GID
		default:
			others = append(others, groups[at].Name)
		}
	}
	return primary, others, nil
}

func (m *user) useraddArgv(groups []userdb.Group, others []string) []string {
	argv := append([]string{"useradd"}, m.passwdOptions(nil)...)
	taken := slices.ContainsFunc(groups, func(g userdb.Group) bool { return g.Name == m.Name })
	argv = appendIf(argv, m.Group != "", "--gid", m.Group)
	argv = appendIf(argv, m.Group == "" && taken, "--no-user-group")
	argv = appendIf(argv, len(others) > 0, "--groups", strings.Join(others, ","))
	argv = appendIf(argv, m.System, "--system")
	if !m.CreateHome {
		return append(argv, "--no-create-home")
	}
	argv = appendIf(argv, m.Skeleton != "", "--skel", m.Skeleton)
	return append(appendIf(argv, m.Umask != "", "--key", "UMASK="+m.Umask), "--create-home")
}

// passwdOptions returns useradd or usermod options for the /etc/passwd fields that must change. The argument "have" is
// the current account, or nil for a new user.
func (m *user) passwdOptions(have *accountResult) []string {
	exists := have != nil
	if !exists {
		have = &accountResult{UID: -1, Shell: "\n"} // not "", because a task may request an empty shell
	}
	var options []string
	if m.UID != nil && *m.UID != have.UID {
		options = appendIf(append(options, "--uid", strconv.Itoa(*m.UID)), m.NonUnique, "--non-unique")
	}
	if m.Comment != nil && *m.Comment != have.Comment {
		options = append(options, "--comment", *m.Comment)
	}
	if m.Home != "" && string(m.Home) != have.Home {
		options = appendIf(append(options, "-d", string(m.Home)), exists && m.MoveHome, "--move-home")
	}
	if m.Shell != nil && string(*m.Shell) != have.Shell {
		options = append(options, "--shell", string(*m.Shell))
	}
	return options
}

// groupOptions returns usermod's options for the supplementary groups.
func (m *user) groupOptions(groups []userdb.Group, wanted []string) []string {
	differs := slices.ContainsFunc(groups, func(g userdb.Group) bool {
		is, should := slices.Contains(g.Members, m.Name), slices.Contains(wanted, g.Name)
		return is != should && (should || !m.Append)
	})
	if m.Groups == nil || !differs {
		return nil
	}
	return appendIf([]string{"--groups", strings.Join(wanted, ",")}, m.Append, "--append")
}

// ensureShadow sets the account's password and its expiry settings.
func (m *user) ensureShadow(ctx context.Context, c *module.Call, r *userResult, created bool) error {
	fields := make([]string, shadowFields)
	// Avoid reading /etc/shadow needlessly, because that requires root.
	if m.Password == nil && m.Lock == nil && m.Expires == nil && cmp.Or(m.ExpireMin, m.ExpireMax, m.ExpireWarn) == nil {
		return nil
	}
	line, err := readUserEntry(ctx, c.Host, "/etc/shadow", m.Name)
	if err != nil {
		return err
	}
	copy(fields, line)
	if err := c.Make(ctx, &r.Result, m.passwordChange(c, fields[shadowHash], created)); err != nil {
		return err
	}
	return c.Make(ctx, &r.Result, m.ageingChange(c, fields))
}

// passwordChange passes the hash to chpasswd on stdin. It avoids usermod, whose command line any user could read.
func (m *user) passwordChange(c *module.Call, have string, created bool) *modules.Change {
	lock := m.Lock != nil && *m.Lock
	if m.shouldSetPassword(have, created) {
		hash := *m.Password
		if lock {
			hash = "!" + hash
		}
		set := newCommand(c, "chpasswd", "--encrypted")
		set.Stdin = []byte(m.Name + ":" + hash + "\n")
		return commandChange("password differs", set)
	}
	switch {
	case m.Lock == nil || created || lock == strings.HasPrefix(have, "!"):
		return nil
	case lock:
		return m.accountChange(c, "password not locked", []string{"usermod", "--lock"})
	}
	return m.accountChange(c, "password locked", []string{"usermod", "--unlock"})
}

func (m *user) shouldSetPassword(have string, created bool) bool {
	if m.Password == nil {
		return false
	}
	return created || m.UpdatePassword == "always" && strings.TrimLeft(have, "!") != strings.TrimLeft(*m.Password, "!")
}

func (m *user) ageingChange(c *module.Call, fields []string) *modules.Change {
	var expiry *int
	if m.Expires != nil {
		if expiry = new(int(*m.Expires / (24 * time.Hour).Seconds())); *m.Expires < 0 {
			*expiry = -1
		}
	}
	var options []string
	differs := func(option string, days *int, field int) {
		wanted := formatOptional(days, strconv.Itoa)
		options = appendIf(options, wanted != "" && wanted != cmp.Or(fields[field], "-1"), option, wanted)
	}
	differs("--expiredate", expiry, shadowExpiry)
	differs("--mindays", m.ExpireMin, shadowMin)
	differs("--maxdays", m.ExpireMax, shadowMax)
	differs("--warndays", m.ExpireWarn, shadowWarn)
	if len(options) == 0 {
		return nil
	}
	return m.accountChange(c, "chage "+strings.Join(options, " "), append([]string{"chage"}, options...))
}
