// Package trust finds out who besides root and the operator could change a file of this machine.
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

// Policy says whose files may be used.
type Policy struct {
	Users   []int  // root, the user, and the user who called sudo
	Groups  []int  // without other members: with umask 002 each user has such a group
	Consent string // ends each refusal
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
		if privateGroup("/etc/group", "/etc/passwd", own.Username, own.Gid) {
			t.Groups = append(t.Groups, gid)
		}
	}
	return t
}

// unchecked words an error of package os without its path.
func unchecked(err error) string {
	return "it cannot be checked: " + cmp.Or(errors.Unwrap(err), err).Error()
}

// Fault says who else could change a file or replace it, and what to do. It
// returns "" when nobody could, or when there is no such file. Every folder on
// the way to the file counts, as for OpenSSH: whoever can write to one can
// replace what is below it.
func (t Policy) Fault(path string) string {
	file, err := filepath.Abs(path)
	if err != nil {
		return "it cannot be checked: " + err.Error()
	}
	way, err := passed(file)
	if err != nil {
		return unchecked(err)
	}
	for _, at := range slices.Backward(way) { // the nearest place explains the most
		what := "the folder " + at.path + ", which " + file + " is in,"
		switch {
		case at.path == file || !at.IsDir():
			what = "it"
		case at.path == filepath.Dir(file):
			what = "its folder " + at.path
		}
		if text := t.faultIn(at.FileInfo, at.path, what); text != "" {
			return text
		}
	}
	return ""
}

// FaultOfFile returns the fault of a file itself, without its folders.
func (t Policy) FaultOfFile(path string) string {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	if err != nil {
		return unchecked(err)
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
		return t.refusal("%s is a link that belongs to %s: remove it", path, userName(int(owned.Uid)))
	}
	state := fmt.Sprintf("owner %s, mode %04o", userName(int(owned.Uid)), mode.Perm())
	// In a folder like /tmp, others can neither change nor replace our files.
	sticky := mode.IsDir() && mode&fs.ModeSticky != 0
	switch {
	case !mine:
		return t.refusal("%s belongs to neither root nor you (%s): chown it", what, state)
	case mode&0o002 != 0 && !sticky:
		return t.refusal("%s is writable by everybody (%s): chmod o-w %s", what, state, path)
	case mode&0o020 != 0 && !sticky && !slices.Contains(t.Groups, int(owned.Gid)):
		return t.refusal("%s is writable by the group %s (%s): chmod g-w %s", what, groupName(int(owned.Gid)), state, path)
	}
	return ""
}

func (t Policy) refusal(format string, args ...any) string {
	text := fmt.Sprintf(format, args...)
	if t.Consent != "" {
		text += "; or " + t.Consent
	}
	return text
}

// ReadableByAll reports whether everybody can open a file, which depends on
// its folders too.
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
	for folder := filepath.Dir(full); ; folder = filepath.Dir(folder) {
		if info, err := os.Stat(folder); err != nil || info.Mode().Perm()&0o001 == 0 {
			return false
		}
		if folder == filepath.Dir(folder) {
			return true
		}
	}
}

// privateGroup reports whether a user is the only member of the group of the
// same name. It reads both files, since a group has members by name, and as
// their first group.
func privateGroup(groups, users, name, gid string) bool {
	found := false
	for _, fields := range entries(groups, 4) {
		if fields[2] != gid {
			continue
		}
		if fields[0] != name || fields[3] != "" && fields[3] != name {
			return false
		}
		found = true
	}
	for _, fields := range entries(users, 7) {
		if fields[3] == gid && fields[0] != name {
			return false
		}
	}
	return found
}

// entries returns the lines of a file like /etc/passwd.
func entries(path string, fields int) [][]string {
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

// waypoint is a folder, a link or a file on the way to a file.
type waypoint struct {
	path string
	fs.FileInfo
}

// passed returns the places on the way to a file, from / on: every folder,
// every link with the folders on the way to its target, and the file itself.
// The way ends at the first place that does not exist.
func passed(path string) ([]waypoint, error) {
	const mostLinks = 40 // the kernel's limit
	var way []waypoint
	at, links := "/", 0
	left := strings.Split(strings.TrimPrefix(filepath.Clean(path), "/"), "/")
	root, err := os.Lstat(at)
	if err != nil {
		return nil, err
	}
	for way = append(way, waypoint{at, root}); len(left) > 0; {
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
			return way, nil
		}
		if err != nil {
			return nil, err
		}
		way = append(way, waypoint{next, info})
		if info.Mode()&fs.ModeSymlink == 0 {
			at = next
			continue
		}
		if links++; links > mostLinks {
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
	return way, nil
}
