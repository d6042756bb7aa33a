//go:build linux

package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/internal/base/userdb"
	"github.com/pgrun/pgrun/modules"
)

// identity is the user of a task.
type identity struct {
	userdb.Account
	groups []int
	other  bool // not the user of this process
}

// As returns a Host that accesses files and runs commands as the given user (a name or ID; "" is the current user).
//
// The returned Host applies the umask to new files, accepts relative paths, and follows symbolic links. For safety,
// root follows another user's link only if that user also owns the target.
func (h *Host) As(ctx context.Context, user string) (modules.Host, userdb.Account, error) {
	if err := checkContext(ctx); err != nil {
		return nil, userdb.Account{}, err
	}
	who, err := h.lookupIdentity(user)
	if err != nil {
		return nil, userdb.Account{}, err
	}
	if who.other && os.Geteuid() != 0 {
		err := fmt.Errorf("cannot become %s: pgrun does not run as root on this machine", who.Name)
		return nil, userdb.Account{}, modules.Hint(err,
			"set become: false on the task, or run pgrun as that user or with sudo")
	}
	return userHost{&Host{root: h.root, task: who, shared: h.shared}}, who.Account, nil
}

func (h *Host) lookupIdentity(user string) (*identity, error) {
	self := strconv.Itoa(os.Geteuid())
	user = cmp.Or(user, self)
	if id, err := strconv.ParseUint(user, 10, 31); err == nil {
		user = h.accounts.userName(uint32(id))
	}
	account, groups, err := h.accounts.lookupUser(user)
	if err != nil && user == self { // a user from a directory service such as LDAP
		account = userdb.Account{
			Name: os.Getenv("USER"), UID: os.Geteuid(), GID: os.Getegid(), Home: os.Getenv("HOME"),
		}
	} else if err != nil {
		return nil, err
	}
	who := &identity{Account: account, groups: []int{account.GID}, other: account.UID != os.Geteuid()}
	for _, group := range groups {
		who.groups = append(who.groups, int(group))
	}
	return who, nil
}

// runAs calls act on a thread that has the user's file system credentials.
func (who *identity) runAs(act func() error) error {
	if who == nil || !who.other {
		return act()
	}
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		groups, err := unix.Getgroups()
		if err == nil {
			err = setThreadCredentials(who.UID, who.GID, who.groups)
		}
		if err == nil {
			err = act()
		}
		// If the credentials cannot be restored, the thread stays locked and exits with this goroutine.
		if setThreadCredentials(os.Geteuid(), os.Getegid(), groups) == nil {
			runtime.UnlockOSThread()
		}
		done <- err
	}()
	return <-done
}

// setThreadCredentials sets the credentials of the calling thread only. Package syscall would change all threads.
func setThreadCredentials(uid, gid int, groups []int) error {
	if err := errors.Join(unix.Setgroups(groups), unix.Setfsgid(gid), unix.Setfsuid(uid)); err != nil {
		return fmt.Errorf("cannot switch to user %d: %w", uid, err)
	}
	// These calls do not report failure. Called with -1, they return the current value.
	user, _ := unix.SetfsuidRetUid(-1)
	group, _ := unix.SetfsgidRetGid(-1)
	if user != uid || group != gid {
		return fmt.Errorf("cannot switch to user %d: %w", uid, unix.EPERM)
	}
	return nil
}

// adaptCommand adjusts a command to run as this user.
func (who *identity) adaptCommand(c modules.Command) (modules.Command, error) {
	switch {
	case who == nil:
	case c.User != "" && c.User != who.Name:
		return c, who.requireRoot("run a command as " + c.User)
	case who.other:
		c.User = who.Name
	default:
		c.User, c.Env = "", append([]string{"HOME=" + who.Home, "USER=" + who.Name, "LOGNAME=" + who.Name}, c.Env...)
	}
	return c, nil
}

func (who *identity) requireRoot(what string) error {
	if who.UID == 0 {
		return nil
	}
	return modules.Hint(fmt.Errorf("user %s may not %s", who.Name, what), "set become: true, with root as become_user")
}

// userHost is a Host with the permissions of the task's user.
type userHost struct{ *Host }

func (u userHost) Lstat(ctx context.Context, name string) (stat *modules.Stat, err error) {
	err = u.task.runAs(func() error { stat, err = u.Host.Lstat(ctx, name); return err })
	return stat, err
}

func (u userHost) ReadFile(ctx context.Context, name string, limit int64) (data []byte, err error) {
	err = u.task.runAs(func() error { data, err = u.Host.ReadFile(ctx, name, limit); return err })
	return data, err
}

func (u userHost) ReadDir(ctx context.Context, name string) (names []string, err error) {
	err = u.task.runAs(func() error { names, err = u.Host.ReadDir(ctx, name); return err })
	return names, err
}

func (u userHost) WriteFile(ctx context.Context, c modules.Content) error {
	return u.task.runAs(func() error { return u.Host.WriteFile(ctx, c) })
}

func (u userHost) MakeDir(ctx context.Context, name string, a modules.Attributes) error {
	return u.task.runAs(func() error { return u.Host.MakeDir(ctx, name, a) })
}

func (u userHost) Link(ctx context.Context, name, target string) error {
	return u.task.runAs(func() error { return u.Host.Link(ctx, name, target) })
}

func (u userHost) SetAttributes(ctx context.Context, name string, a modules.Attributes) error {
	return u.task.runAs(func() error { return u.Host.SetAttributes(ctx, name, a) })
}

func (u userHost) Remove(ctx context.Context, name string) error {
	return u.task.runAs(func() error { return u.Host.Remove(ctx, name) })
}

func (u userHost) Query(ctx context.Context, c modules.Command) (*modules.Result, error) {
	c, err := u.task.adaptCommand(c)
	if err != nil {
		return nil, err
	}
	return u.Host.Query(ctx, c)
}

func (u userHost) Exec(ctx context.Context, c modules.Command) (*modules.Result, error) {
	c, err := u.task.adaptCommand(c)
	if err != nil {
		return nil, err
	}
	return u.Host.Exec(ctx, c)
}

func (u userHost) Job(ctx context.Context, unit, verb string) error {
	if err := u.task.requireRoot(strings.TrimSpace("run systemctl " + verb + " " + unit)); err != nil {
		return err
	}
	return u.Host.Job(ctx, unit, verb)
}
