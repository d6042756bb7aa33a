package foreign

import (
	"context"
	"path"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/host/postmaster"
	"github.com/pgrun/pgrun/modules"
)

// host treats what it cannot read as missing.
type host struct{ modules.Reader }

// patroniCommand matches the command line of the daemon, but not that of `patroni --version`.
var patroniCommand = regexp.MustCompile(
	`^([^\x00]*python[\d.]*\x00(-\w+\x00)*)?([^\x00]*/)?patroni(\.py)?\x00([^-]|$)`)

// findRunning describes a running Patroni, and returns the data directories of the running servers.
func (h host) findRunning(ctx context.Context) (patroni, dirs []string) {
	network := h.readLink(ctx, "/proc/1/ns/net")
	for _, process := range h.glob(ctx, "/proc/[0-9]*") {
		own := h.readLink(ctx, process+"/ns/net")
		switch name := strings.TrimSpace(h.read(ctx, process+"/comm")); {
		case own != "" && own != network: // a container with its own addresses
		case postmaster.IsProgram(name):
			dirs = append(dirs, h.resolve(ctx, process+"/cwd"))
		case name == "etcd":
			for _, file := range h.glob(ctx, process+"/fd/*") {
				if dir, isData := strings.CutSuffix(h.readLink(ctx, file), etcdDatabase); isData {
					dirs = append(dirs, dir)
				}
			}
		case patroniCommand.MatchString(h.read(ctx, process+"/cmdline")):
			patroni = []string{"a running Patroni"}
		}
	}
	return patroni, dirs
}

// findConfigured returns the data directories that configuration files and units name.
func (h host) findConfigured(ctx context.Context) (dirs []string) {
	for pattern := range strings.FieldsSeq(configPatterns) {
		for _, file := range h.glob(ctx, pattern) {
			for _, match := range dataSetting.FindAllStringSubmatch(h.read(ctx, h.resolve(ctx, file)), -1) {
				dirs = append(dirs, path.Clean(match[1]))
			}
		}
	}
	return dirs
}

func (h host) has(ctx context.Context, name string) bool {
	_, err := h.Lstat(ctx, name)
	return err == nil
}

func (h host) read(ctx context.Context, name string) string {
	text, _ := h.ReadFile(ctx, name, 0)
	return string(text)
}

func (h host) readLink(ctx context.Context, name string) string {
	if stat, err := h.Lstat(ctx, name); err == nil {
		return stat.Target
	}
	return ""
}

// resolve follows an absolute link, which a Reader does not do in a directory that belongs to postgres.
func (h host) resolve(ctx context.Context, name string) string {
	if target := h.readLink(ctx, name); path.IsAbs(target) {
		return path.Clean(target)
	}
	return name
}

// glob returns the paths that match a pattern. Its limit is for a directory such as /srv, which may hold anything.
func (h host) glob(ctx context.Context, pattern string) (paths []string) {
	const maxPaths = 20_000
	if !strings.Contains(pattern, "*") {
		return []string{pattern}
	}
	for _, dir := range h.glob(ctx, path.Dir(pattern)) {
		names, _ := h.ReadDir(ctx, dir)
		for _, name := range names {
			if matches, _ := path.Match(path.Base(pattern), name); matches && len(paths) < maxPaths {
				paths = append(paths, path.Join(dir, name))
			}
		}
	}
	return paths
}
