// Package trust checks whether anyone besides root and the operator could change a local file.
package trust

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// Policy defines whose files may be used.
type Policy struct {
	Users []int // root, the user, and the user who called sudo
	// private groups of those users; with umask 002, a user's files are writable by the user's private group
	Groups  []int
	Consent string // appended to each rejection
}

// OfThisUser trusts root and the user who runs this program.
func OfThisUser() Policy {
	t := Policy{Users: []int{0, os.Geteuid()}}
	if caller, err := strconv.Atoi(os.Getenv("SUDO_UID")); err == nil && os.Geteuid() == 0 {
		t.Users = append(t.Users, caller)
	}
	for _, id := range t.Users {
		own, err := user.LookupId(strconv.Itoa(id))
		if err != nil {
			continue
		}
		gid, err := strconv.Atoi(own.Gid)
		if err != nil {
			continue
		}
		if isPrivateGroup("/etc/group", "/etc/passwd", own.Username, own.Gid) {
			t.Groups = append(t.Groups, gid)
		}
	}
	return t
}

// uncheckedMessage formats an error of package os without its path.
func uncheckedMessage(err error) string {
	return "it cannot be checked: " + cmp.Or(errors.Unwrap(err), err).Error()
}

// Fault returns a message if an untrusted user could change or replace the file. The message says who could, and how to
// prevent it. The result is "" if the file is safe or does not exist. Like OpenSSH, Fault checks every parent
// directory, because write access to a directory allows replacing anything below it.
func (t Policy) Fault(path string) string {
	file, err := filepath.Abs(path)
	if err != nil {
		return "it cannot be checked: " + err.Error()
	}
	components, err := walkPath(file)
	if err != nil {
		return uncheckedMessage(err)
	}
	for _, at := range slices.Backward(components) { // the component closest to the file gives the most useful message
		what := "the directory " + at.path + ", which " + file + " is in,"
		switch {
		case at.path == file || !at.IsDir():
			what = "it"
		case at.path == filepath.Dir(file):
			what = "its directory " + at.path
		}
		if text := t.faultIn(at.FileInfo, at.path, what); text != "" {
			return text
		}
	}
	return ""
}

// FaultOfFile is like Fault, but does not check the parent directories.
func (t Policy) FaultOfFile(path string) string {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	if err != nil {
		return uncheckedMessage(err)
	}
	return t.faultIn(info, path, "it")
}

func (t Policy) faultIn(info fs.FileInfo, path, what string) string {
	mode := info.Mode()
	owned, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return ""
	}
	mine := slices.Contains(t.Users, int(owned.Uid))
	if mode&fs.ModeSymlink != 0 {
		if mine {
			return "" // the mode of a link has no effect
		}
		return t.formatRefusal("%s is a link that belongs to %s: remove it", path, userName(int(owned.Uid)))
	}
	state := fmt.Sprintf("owner %s, mode %04o", userName(int(owned.Uid)), mode.Perm())
	// In a sticky directory like /tmp, others can neither change nor replace our files.
	sticky := mode.IsDir() && mode&fs.ModeSticky != 0
	switch {
	case !mine:
		return t.formatRefusal("%s belongs to neither root nor you (%s): chown it", what, state)
	case mode&0o002 != 0 && !sticky:
		return t.formatRefusal("%s is writable by everybody (%s): chmod o-w %s", what, state, path)
	case mode&0o020 != 0 && !sticky && !slices.Contains(t.Groups, int(owned.Gid)):
		return t.formatRefusal("%s is writable by the group %s (%s): chmod g-w %s", what, groupName(int(owned.Gid)), state,
			path)
	}
	return ""
}

func (t Policy) formatRefusal(format string, args ...any) string {
	text := fmt.Sprintf(format, args...)
	if t.Consent != "" {
		text += "; or " + t.Consent
	}
	return text
}

// ReadableByAll reports whether every user can open a file, taking its parent directories into account.
func ReadableByAll(path string) bool {
	full, err := filepath.Abs(path)
	if err != nil {
		return false
	}
	if full, err = filepath.EvalSymlinks(full); err != nil {
		return false
	}
	info, err := os.Stat(full)
	if err != nil || info.Mode().Perm()&0o004 == 0 {
		return false
	}
	for dir := filepath.Dir(full); ; dir = filepath.Dir(dir) {
		if info, err := os.Stat(dir); err != nil || info.Mode().Perm()&0o001 == 0 {
			return false
		}
		if dir == filepath.Dir(dir) {
			return true
		}
	}
}

// isPrivateGroup reports whether the group gid is named after the user and has no other members. It reads /etc/group
// for supplementary members, and /etc/passwd for users whose primary group is gid.
func isPrivateGroup(groups, users, name, gid string) bool {
	found := false
	for _, fields := range readEntries(groups, 4) {
		if fields[2] != gid {
			continue
		}
		if fields[0] != name || fields[3] != "" && fields[3] != name {
			return false
		}
		found = true
	}
	for _, fields := range readEntries(users, 7) {
		if fields[3] == gid && fields[0] != name {
			return false
		}
	}
	return found
}

// readEntries returns the fields of each line in a file like /etc/passwd.
func readEntries(path string, fields int) [][]string {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	var list [][]string
	for line := range bytes.Lines(text) {
		if parts := strings.Split(strings.TrimSpace(string(line)), ":"); len(parts) == fields {
			list = append(list, parts)
		}
	}
	return list
}

func userName(id int) string {
	if u, err := user.LookupId(strconv.Itoa(id)); err == nil {
		return u.Username
	}
	return strconv.Itoa(id)
}

func groupName(id int) string {
	if g, err := user.LookupGroupId(strconv.Itoa(id)); err == nil {
		return g.Name
	}
	return strconv.Itoa(id)
}

// pathComponent is a directory, link or file visited while resolving a path.
type pathComponent struct {
	path string
	fs.FileInfo
}

// walkPath resolves a path from /, following symlinks, and returns every directory, link and file that it visits. It
// stops at the first component that does not exist.
func walkPath(path string) ([]pathComponent, error) {
	const maxLinks = 40 // the kernel's limit
	var components []pathComponent
	at, links := "/", 0
	left := strings.Split(strings.TrimPrefix(filepath.Clean(path), "/"), "/")
	root, err := os.Lstat(at)
	if err != nil {
		return nil, err
	}
	for components = append(components, pathComponent{at, root}); len(left) > 0; {
		name := left[0]
		left = left[1:]
		if name == "" || name == "." {
			continue
		}
		if name == ".." {
			at = filepath.Dir(at)
			continue
		}
		next := filepath.Join(at, name)
		info, err := os.Lstat(next)
		if errors.Is(err, fs.ErrNotExist) {
			return components, nil
		}
		if err != nil {
			return nil, err
		}
		components = append(components, pathComponent{next, info})
		if info.Mode()&fs.ModeSymlink == 0 {
			at = next
			continue
		}
		if links++; links > maxLinks {
			return nil, syscall.ELOOP
		}
		target, err := os.Readlink(next)
		if err != nil {
			return nil, err
		}
		if filepath.IsAbs(target) {
			at = "/"
		}
		left = append(strings.Split(target, "/"), left...)
	}
	return components, nil
}
