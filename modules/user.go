package modules

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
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
	accounts, err := Accounts(ctx, r)
	if err != nil {
		return nil, err
	}
	groups, err := AccountGroups(ctx, r)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(accounts, func(a Account) bool { return a.Name == m.Name })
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

func (m User) useraddArgv(groups []AccountGroup) []string {
	argv := []string{"useradd", "--no-create-home"}
	group := m.Group
	if slices.ContainsFunc(groups, func(g AccountGroup) bool { return group == "" && g.Name == m.Name }) {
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

func (m User) planUsermod(have Account, groups []AccountGroup) (reasons, argv []string) {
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

func (m User) missingGroups(have Account, groups []AccountGroup) []string {
	var missing []string
	for _, wanted := range m.Groups {
		in := slices.ContainsFunc(groups, func(g AccountGroup) bool {
			return g.Name == wanted && (g.GID == have.GID || slices.Contains(g.Members, m.Name))
		})
		if !in {
			missing = append(missing, wanted)
		}
	}
	return missing
}

func groupName(groups []AccountGroup, gid int) string {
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
	groups, err := AccountGroups(ctx, r)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(groups, func(g AccountGroup) bool { return g.Name == m.Name }) {
		return nil, nil
	}
	argv := []string{"groupadd"}
	if m.System {
		argv = append(argv, "--system")
	}
	return accountChange("absent", VerbCreate.Of(m.String()), argv, m.Name), nil
}

// Account is a line of /etc/passwd.
type Account struct {
	Name     string
	UID, GID int
	Home     string
	Shell    string
}

// AccountGroup is a line of /etc/group.
type AccountGroup struct {
	Name    string
	GID     int
	Members []string
}

// Accounts reads /etc/passwd and leaves out malformed lines.
func Accounts(ctx context.Context, r Reader) ([]Account, error) {
	text, err := r.ReadFile(ctx, "/etc/passwd", MaxFile)
	if err != nil {
		return nil, err
	}
	return ParsePasswd(text), nil
}

// AccountGroups reads /etc/group.
func AccountGroups(ctx context.Context, r Reader) ([]AccountGroup, error) {
	text, err := r.ReadFile(ctx, "/etc/group", MaxFile)
	if err != nil {
		return nil, err
	}
	return ParseGroup(text), nil
}

// ParsePasswd parses the text of /etc/passwd.
func ParsePasswd(text []byte) []Account {
	var list []Account
	for line := range strings.Lines(string(text)) {
		f := strings.Split(strings.TrimSpace(line), ":")
		if len(f) != 7 {
			continue
		}
		uid, uidErr := strconv.Atoi(f[2])
		gid, gidErr := strconv.Atoi(f[3])
		if uidErr != nil || gidErr != nil {
			continue
		}
		list = append(list, Account{Name: f[0], UID: uid, GID: gid, Home: f[5], Shell: f[6]})
	}
	return list
}

// ParseGroup parses the text of /etc/group.
func ParseGroup(text []byte) []AccountGroup {
	var list []AccountGroup
	for line := range strings.Lines(string(text)) {
		f := strings.Split(strings.TrimSpace(line), ":")
		if len(f) != 4 {
			continue
		}
		gid, err := strconv.Atoi(f[2])
		if err != nil {
			continue
		}
		g := AccountGroup{Name: f[0], GID: gid}
		if f[3] != "" {
			g.Members = strings.Split(f[3], ",")
		}
		list = append(list, g)
	}
	return list
}
