package modules

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/userdb"
)

// User is a user account. It may belong to more groups than Groups. Its home directory is not created: use Directory
// for that.
type User struct {
	Name   string
	Group  string // primary; "" is a group of the same name
	Groups []string
	Home   string // "" is the default of useradd
	Shell  string // "" is the default of useradd
	System bool
}

func (m User) String() string { return "user " + m.Name }

// Check looks in /etc/passwd and /etc/group.
func (m User) Check(ctx context.Context, r Reader) (*Change, error) {
	if err := m.checkValues(); err != nil {
		return nil, err
	}
	accounts, err := userdb.ReadAccounts(ctx, r)
	if err != nil {
		return nil, err
	}
	groups, err := userdb.ReadGroups(ctx, r)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(accounts, func(a userdb.Account) bool { return a.Name == m.Name })
	if i < 0 {
		return accountChange("absent", VerbCreate.Of(m.String()), m.useraddArgv(groups), m.Name), nil
	}
	reasons, argv := m.planUsermod(accounts[i], groups)
	if len(reasons) == 0 {
		return nil, nil
	}
	label := VerbUpdate.Of(m.String()).Because(describeDrift(reasons))
	return accountChange(strings.Join(reasons, ", "), label, argv, m.Name), nil
}

// accountChange returns a change that runs useradd or a similar command for a user or group.
func accountChange(why string, label Label, argv []string, name string) *Change {
	return &Change{Summary: why, Label: label, Apply: func(ctx context.Context, h Host) error {
		_, err := h.Exec(ctx, Command{Argv: append(argv, "--", name)})
		return err
	}}
}

func (m User) checkValues() error {
	for _, name := range slices.Concat([]string{m.Name}, m.Groups, []string{cmp.Or(m.Group, m.Name)}) {
		if err := checkAccountName(name); err != nil {
			return err
		}
	}
	for _, place := range []string{m.Home, m.Shell} {
		if place != "" && (!path.IsAbs(place) || strings.ContainsAny(place, ":\n")) {
			return fmt.Errorf("user %s: %q is not a valid path for /etc/passwd", m.Name, place)
		}
	}
	return nil
}

func (m User) useraddArgv(groups []userdb.Group) []string {
	argv := []string{"useradd", "--no-create-home"}
	group := m.Group
	if slices.ContainsFunc(groups, func(g userdb.Group) bool { return group == "" && g.Name == m.Name }) {
		group = m.Name // left over from a removed account
	}
	if m.System {
		argv = append(argv, "--system")
	}
	if group != "" {
		argv = append(argv, "--gid", group)
	} else {
		argv = append(argv, "--user-group")
	}
	if len(m.Groups) > 0 {
		argv = append(argv, "--groups", strings.Join(m.Groups, ","))
	}
	if m.Home != "" {
		argv = append(argv, "--home-dir", m.Home)
	}
	if m.Shell != "" {
		argv = append(argv, "--shell", m.Shell)
	}
	return argv
}

func (m User) planUsermod(have userdb.Account, groups []userdb.Group) (reasons, argv []string) {
	argv = []string{"usermod"}
	if missing := m.missingGroups(have, groups); len(missing) > 0 {
		reasons = append(reasons, "not in "+strings.Join(missing, ", "))
		argv = append(argv, "--append", "--groups", strings.Join(missing, ","))
	}
	if m.Group != "" && groupName(groups, have.GID) != m.Group {
		reasons = append(reasons, fmt.Sprintf("group is %s, not %s", groupName(groups, have.GID), m.Group))
		argv = append(argv, "--gid", m.Group)
	}
	if m.Home != "" && have.Home != m.Home {
		reasons = append(reasons, fmt.Sprintf("home is %s, not %s", have.Home, m.Home))
		argv = append(argv, "--home", m.Home)
	}
	if m.Shell != "" && have.Shell != m.Shell {
		reasons = append(reasons, fmt.Sprintf("shell is %s, not %s", have.Shell, m.Shell))
		argv = append(argv, "--shell", m.Shell)
	}
	return reasons, argv
}

func (m User) missingGroups(have userdb.Account, groups []userdb.Group) []string {
	var missing []string
	for _, wanted := range m.Groups {
		in := slices.ContainsFunc(groups, func(g userdb.Group) bool {
			return g.Name == wanted && (g.GID == have.GID || slices.Contains(g.Members, m.Name))
		})
		if !in {
			missing = append(missing, wanted)
		}
	}
	return missing
}

func groupName(groups []userdb.Group, gid int) string {
	for _, g := range groups {
		if g.GID == gid {
			return g.Name
		}
	}
	return fmt.Sprint(gid)
}

var accountName = regexp.MustCompile(`^[a-z_][a-z0-9_.-]{0,31}$`)

func checkAccountName(name string) error {
	if !accountName.MatchString(name) {
		return fmt.Errorf("%q is not a valid user or group name", name)
	}
	return nil
}

// Group is a system group.
type Group struct {
	Name   string
	System bool
}

func (m Group) String() string { return "group " + m.Name }

// Check looks in /etc/group.
func (m Group) Check(ctx context.Context, r Reader) (*Change, error) {
	if err := checkAccountName(m.Name); err != nil {
		return nil, err
	}
	groups, err := userdb.ReadGroups(ctx, r)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(groups, func(g userdb.Group) bool { return g.Name == m.Name }) {
		return nil, nil
	}
	argv := []string{"groupadd"}
	if m.System {
		argv = append(argv, "--system")
	}
	return accountChange("absent", VerbCreate.Of(m.String()), argv, m.Name), nil
}
