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
	"github.com/pgrun/pgrun/modules"
)

// The fields of /etc/shadow.
const (
	shadowHash, shadowMin, shadowMax, shadowWarn, shadowExpiry, shadowFields = 1, 3, 4, 5, 7, 9
)

// account adds the user, or changes what differs. have is nil for a new one.
func (m *user) account(ctx context.Context, c *module.Call, r *userResult, have *accountResult) error {
	groups, err := modules.AccountGroups(ctx, c.Host)
	if err != nil {
		return err
	}
	primary, others, err := m.memberships(groups)
	if err != nil {
		return err
	}
	var change *modules.Change
	if have == nil {
		r.System, r.CreateHome = &m.System, &m.CreateHome
		change = m.tool(c, absent, m.useradd(groups, others))
	} else {
		r.Append, r.MoveHome = &m.Append, &m.MoveHome
		options := append(m.differences(have), m.regroup(groups, others)...)
		options = flag(options, m.Group != "" && primary != have.GID, "--gid", strconv.Itoa(primary))
		if len(options) > 0 {
			change = m.tool(c, "usermod "+strings.Join(options, " "), append([]string{"usermod"}, options...))
		}
	}
	if err := c.Make(ctx, &r.Result, change); err != nil {
		return err
	}
	return m.shadow(ctx, c, r, have == nil)
}

// memberships returns the ID of the primary group, and the names of the others.
func (m *user) memberships(groups []modules.AccountGroup) (primary int, others []string, err error) {
	wanted := []string{m.Group}
	if m.Groups != nil {
		wanted = append(wanted, strings.Split(strings.Join(*m.Groups, ","), ",")...)
	}
	for i, name := range wanted {
		name = strings.TrimSpace(name)
		at := slices.IndexFunc(groups, func(g modules.AccountGroup) bool {
			return g.Name == name || strconv.Itoa(g.GID) == name
		})
		switch {
		case name == "":
		case at < 0:
			return 0, nil, modules.Hint(fmt.Errorf("%s %s does not exist", "Group", name), "add it with a group task")
		case i == 0:
			primary = groups[at].GID
		default:
			others = append(others, groups[at].Name)
		}
	}
	return primary, others, nil
}

func (m *user) useradd(groups []modules.AccountGroup, others []string) []string {
	argv := append([]string{"useradd"}, m.differences(nil)...)
	taken := slices.ContainsFunc(groups, func(g modules.AccountGroup) bool { return g.Name == m.Name })
	argv = flag(argv, m.Group != "", "--gid", m.Group)
	argv = flag(argv, m.Group == "" && taken, "--no-user-group")
	argv = flag(argv, len(others) > 0, "--groups", strings.Join(others, ","))
	argv = flag(argv, m.System, "--system")
	if !m.CreateHome {
		return append(argv, "--no-create-home")
	}
	argv = flag(argv, m.Skeleton != "", "--skel", m.Skeleton)
	return append(flag(argv, m.Umask != "", "--key", "UMASK="+m.Umask), "--create-home")
}

// differences returns the options for the fields of /etc/passwd. have is nil for a new user.
func (m *user) differences(have *accountResult) []string {
	exists := have != nil
	if !exists {
		have = &accountResult{UID: -1, Shell: "\n"} // no shell is also a wish
	}
	var options []string
	if m.UID != nil && *m.UID != have.UID {
		options = flag(append(options, "--uid", strconv.Itoa(*m.UID)), m.NonUnique, "--non-unique")
	}
	if m.Comment != nil && *m.Comment != have.Comment {
		options = append(options, "--comment", *m.Comment)
	}
	if m.Home != "" && string(m.Home) != have.Home {
		options = flag(append(options, "-d", string(m.Home)), exists && m.MoveHome, "--move-home")
	}
	if m.Shell != nil && *m.Shell != have.Shell {
		options = append(options, "--shell", *m.Shell)
	}
	return options
}

// regroup returns usermod's options for the supplementary groups.
func (m *user) regroup(groups []modules.AccountGroup, wanted []string) []string {
	differs := slices.ContainsFunc(groups, func(g modules.AccountGroup) bool {
		is, should := slices.Contains(g.Members, m.Name), slices.Contains(wanted, g.Name)
		return is != should && (should || !m.Append)
	})
	if m.Groups == nil || !differs {
		return nil
	}
	return flag([]string{"--groups", strings.Join(wanted, ",")}, m.Append, "--append")
}

// shadow sets the password and its dates. Only root can read them, so they are read only where the task has them.
func (m *user) shadow(ctx context.Context, c *module.Call, r *userResult, created bool) error {
	fields := make([]string, shadowFields)
	if m.Password == nil && m.Lock == nil && m.Expires == nil && cmp.Or(m.ExpireMin, m.ExpireMax, m.ExpireWarn) == nil {
		return nil
	}
	line, err := entry(ctx, c.Host, "/etc/shadow", m.Name)
	if err != nil {
		return err
	}
	copy(fields, line)
	if err := c.Make(ctx, &r.Result, m.password(c, fields[shadowHash], created)); err != nil {
		return err
	}
	return c.Make(ctx, &r.Result, m.ageing(c, fields))
}

// password hands the hash to chpasswd: in the arguments of usermod every user could read it.
func (m *user) password(c *module.Call, have string, created bool) *modules.Change {
	lock := m.Lock != nil && *m.Lock
	if m.renews(have, created) {
		hash := *m.Password
		if lock {
			hash = "!" + hash
		}
		set := command(c, "chpasswd", "--encrypted")
		set.Stdin = []byte(m.Name + ":" + hash + "\n")
		return running("password differs", set)
	}
	switch {
	case m.Lock == nil || created || lock == strings.HasPrefix(have, "!"):
		return nil
	case lock:
		return m.tool(c, "password not locked", []string{"usermod", "--lock"})
	}
	return m.tool(c, "password locked", []string{"usermod", "--unlock"})
}

func (m *user) renews(have string, created bool) bool {
	if m.Password == nil {
		return false
	}
	return created || m.UpdatePassword == "always" && strings.TrimLeft(have, "!") != strings.TrimLeft(*m.Password, "!")
}

func (m *user) ageing(c *module.Call, fields []string) *modules.Change {
	var expiry *int
	if m.Expires != nil {
		if expiry = new(int(*m.Expires / (24 * time.Hour).Seconds())); *m.Expires < 0 {
			*expiry = -1
		}
	}
	var options []string
	differs := func(option string, days *int, field int) {
		wanted := given(days, strconv.Itoa)
		options = flag(options, wanted != "" && wanted != cmp.Or(fields[field], "-1"), option, wanted)
	}
	differs("--expiredate", expiry, shadowExpiry)
	differs("--mindays", m.ExpireMin, shadowMin)
	differs("--maxdays", m.ExpireMax, shadowMax)
	differs("--warndays", m.ExpireWarn, shadowWarn)
	if len(options) == 0 {
		return nil
	}
	return m.tool(c, "chage "+strings.Join(options, " "), append([]string{"chage"}, options...))
}
