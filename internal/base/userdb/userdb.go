// Package userdb reads /etc/passwd and /etc/group.
package userdb

import (
	"context"
	"strconv"
	"strings"
)

// FileReader is the part of modules.Reader that this package needs.
type FileReader interface {
	ReadFile(ctx context.Context, path string, limit int64) ([]byte, error)
}

const maxFile = 16 << 20

// Account is a line of /etc/passwd.
type Account struct {
	Name     string
	UID, GID int
	Home     string
	Shell    string
}

// Group is a line of /etc/group.
type Group struct {
	Name    string
	GID     int
	Members []string
}

// ReadAccounts reads /etc/passwd and leaves out malformed lines.
func ReadAccounts(ctx context.Context, r FileReader) ([]Account, error) {
	text, err := r.ReadFile(ctx, "/etc/passwd", maxFile)
	if err != nil {
		return nil, err
	}
	return ParsePasswd(text), nil
}

// ReadGroups reads /etc/group.
func ReadGroups(ctx context.Context, r FileReader) ([]Group, error) {
	text, err := r.ReadFile(ctx, "/etc/group", maxFile)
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
func ParseGroup(text []byte) []Group {
	var list []Group
	for line := range strings.Lines(string(text)) {
		f := strings.Split(strings.TrimSpace(line), ":")
		if len(f) != 4 {
			continue
		}
		gid, err := strconv.Atoi(f[2])
		if err != nil {
			continue
		}
		g := Group{Name: f[0], GID: gid}
		if f[3] != "" {
			g.Members = strings.Split(f[3], ",")
		}
		list = append(list, g)
	}
	return list
}
