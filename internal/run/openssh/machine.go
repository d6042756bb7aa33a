package openssh

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/lists"
)

// Machine describes the machine that pgrun runs on: its user and the paths of OpenSSH's files.
type Machine struct {
	User             string
	Home             string
	AgentSocket      string
	SystemConfig     string
	SystemKnownHosts string
}

// ThisMachine describes the machine that this process runs on.
func ThisMachine() Machine {
	m := Machine{
		User:             os.Getenv("USER"),
		AgentSocket:      os.Getenv("SSH_AUTH_SOCK"),
		SystemConfig:     "/etc/ssh/ssh_config",
		SystemKnownHosts: "/etc/ssh/ssh_known_hosts",
	}
	if u, err := user.Current(); err == nil {
		m.User, m.Home = u.Username, u.HomeDir
	}
	if home, err := os.UserHomeDir(); err == nil {
		m.Home = home
	}
	return m
}

// expandPath replaces OpenSSH's tokens and ~ in the name of a file.
func (m Machine) expandPath(path string, t *Target) string {
	if strings.Contains(path, "%") {
		path = strings.NewReplacer("%%", "%", "%d", m.Home, "%h", t.Host, "%n", t.Alias,
			"%p", strconv.Itoa(t.Port), "%r", t.User, "%u", m.User).Replace(path)
	}
	if rest, ok := strings.CutPrefix(path, "~/"); ok {
		return filepath.Join(m.Home, rest)
	}
	return path
}

func (m Machine) expandAll(paths []string, t *Target) []string {
	return lists.Map(paths, func(p string) string { return m.expandPath(p, t) })
}

// ReadFile reads a regular file of at most size bytes.
func ReadFile(path string, size int64) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	if info.Size() > size {
		return nil, fmt.Errorf("%s is larger than %d bytes", path, size)
	}
	return os.ReadFile(path)
}

// ReadText is like ReadFile, but returns the decoded text, with LF as the line end.
func ReadText(path string, size int64) ([]byte, error) {
	saved, err := ReadFile(path, size)
	if err != nil {
		return nil, err
	}
	text, err := inputfile.DecodeText(saved)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return inputfile.UnifyLineEnds(text), nil
}
