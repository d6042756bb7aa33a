//go:build linux

package local

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/base/userdb"
	"github.com/pgrun/pgrun/modules"
)

// accounts caches the users and groups of this machine. The files are reread when they change, because packages add
// accounts while pgrun runs.
type accounts struct {
	mu     sync.Mutex
	read   [2]time.Time
	users  []userdb.Account
	groups []userdb.Group
}

func (a *accounts) refresh() {
	for i, name := range []string{"/etc/passwd", "/etc/group"} {
		info, err := os.Stat(name)
		if err != nil || info.ModTime().Equal(a.read[i]) {
			continue
		}
		text, err := os.ReadFile(name)
		if err != nil {
			continue
		}
		a.read[i] = info.ModTime()
		if i == 0 {
			a.users = userdb.ParsePasswd(text)
		} else {
			a.groups = userdb.ParseGroup(text)
		}
	}
}

func (a *accounts) userName(uid uint32) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refresh()
	for _, u := range a.users {
		if u.UID == int(uid) {
			return u.Name
		}
	}
	return strconv.Itoa(int(uid))
}

func (a *accounts) groupName(gid uint32) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refresh()
	for _, g := range a.groups {
		if g.GID == int(gid) {
			return g.Name
		}
	}
	return strconv.Itoa(int(gid))
}

// lookupUser returns a user and the user's supplementary groups.
func (a *accounts) lookupUser(name string) (user userdb.Account, groups []uint32, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refresh()
	for _, u := range a.users {
		if u.Name != name {
			continue
		}
		for _, g := range a.groups {
			if slices.Contains(g.Members, name) && g.GID != u.GID {
				groups = append(groups, uint32(g.GID))
			}
		}
		return u, groups, nil
	}
	return user, nil, fmt.Errorf("there is no user %q", name)
}

// resolveIDs returns the UID and GID for the attributes; -1 means unchanged.
func (a *accounts) resolveIDs(attributes modules.Attributes) (uid, gid int, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refresh()
	uid, gid = -1, -1
	if attributes.Owner != "" {
		if uid, err = a.lookupUID(attributes.Owner); err != nil {
			return 0, 0, err
		}
	}
	if attributes.Group != "" {
		if gid, err = a.lookupGID(attributes.Group); err != nil {
			return 0, 0, err
		}
	}
	return uid, gid, nil
}

func (a *accounts) lookupUID(name string) (int, error) {
	for _, u := range a.users {
		if u.Name == name {
			return u.UID, nil
		}
	}
	if n, err := strconv.ParseUint(name, 10, 31); err == nil {
		return int(n), nil
	}
	return 0, fmt.Errorf("there is no user %q", name)
}

func (a *accounts) lookupGID(name string) (int, error) {
	for _, g := range a.groups {
		if g.Name == name {
			return g.GID, nil
		}
	}
	if n, err := strconv.ParseUint(name, 10, 31); err == nil {
		return int(n), nil
	}
	return 0, fmt.Errorf("there is no group %q", name)
}
