// Package fake is an in-memory modules.Host for tests. It starts as a bare Debian machine. Tests set it up with Put,
// Install, SetUnit, Answer and Serve, and compare the changes in Log with golden files.
//
// It simulates the programs that modules need, such as apt-get and systemd-sysctl. Tests must stub everything else:
// other commands are reported as not installed, and connections to other URLs are refused.
package fake

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// Host is an in-memory machine. It is safe for concurrent use.
type Host struct {
	mu           sync.Mutex
	files        map[string]*file
	packages     map[string]Package // installed
	offered      map[string]Package // in the package sources
	units        map[string]*modules.Unit
	unmasked     map[string]string // the state of each masked unit before it was masked
	jobs         map[string]func(verb string) error
	commandStubs []commandStub
	requestStubs []requestStub
	log          []string

	announced map[string]func() []byte
	clock     time.Time
	starts    int // counter that makes invocation IDs unique
}

var _ modules.Host = (*Host)(nil)

// New returns a bare Debian machine with the usual directories and the root account, but no packages or units.
func New() *Host {
	h := &Host{
		files:     map[string]*file{},
		packages:  map[string]Package{},
		offered:   map[string]Package{},
		units:     map[string]*modules.Unit{},
		unmasked:  map[string]string{},
		jobs:      map[string]func(string) error{},
		announced: map[string]func() []byte{},
		clock:     time.Now().Add(-time.Hour), // so that no file is from the future
	}
	for _, dir := range defaultDirs() {
		h.PutDir(dir, modules.Attributes{})
	}
	h.Put("/etc/passwd", "root:x:0:0:root:/root:/bin/bash\n")
	h.Put("/etc/group", "root:x:0:\n")
	h.Put("/var/lib/dpkg/status", "")
	h.Put("/usr/bin/pgrun", "the program", modules.Root(0o755))
	h.PutLink("/proc/self/exe", "/usr/bin/pgrun")
	return h
}

func defaultDirs() []string {
	return []string{
		"/etc/apt/apt.conf.d", "/etc/apt/keyrings", "/etc/apt/preferences.d", "/etc/apt/sources.list.d",
		"/etc/default", "/etc/logrotate.d", "/etc/modules-load.d", "/etc/security/limits.d", "/etc/ssl/certs",
		"/etc/sudoers.d", "/etc/sysctl.d", "/etc/systemd/system", "/etc/tmpfiles.d", "/etc/udev/rules.d",
		"/run/pgrun/units", "/var/lib/pgrun/apt",
		"/home", "/proc/sys", "/root", "/tmp", "/usr/bin", "/usr/lib/systemd/system", "/usr/local/bin",
		"/usr/local/sbin", "/usr/sbin", "/usr/share/keyrings", "/var/cache/apt/archives", "/var/lib/apt/lists",
		"/var/lib/dpkg/updates", "/var/log", "/srv", "/opt", "/dev", "/sys",
	}
}

// Now is the machine's clock: it advances by a second with each change.
func (h *Host) Now() time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.clock
}

func (h *Host) advanceClock() time.Time {
	h.clock = h.clock.Add(time.Second)
	return h.clock
}

// Log returns the changes since ClearLog, in order. Each change is one line. Any content that it wrote follows, with
// each line prefixed by "|".
func (h *Host) Log() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return strings.Join(h.log, "")
}

// ClearLog empties the log.
func (h *Host) ClearLog() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.log = nil
}

func (h *Host) recordLine(format string, args ...any) {
	h.log = append(h.log, fmt.Sprintf(format, args...)+"\n")
}

func (h *Host) recordBody(body []byte) {
	if len(body) == 0 {
		return
	}
	text, whole := strings.CutSuffix(string(body), "\n")
	for line := range strings.SplitSeq(text, "\n") {
		h.log = append(h.log, "  | "+line+"\n")
	}
	if !whole {
		h.log = append(h.log, "  (no newline at the end)\n")
	}
}

// quoteArgv joins argv, quoting where needed to keep the arguments distinct.
func quoteArgv(argv []string) string {
	quoted := make([]string, len(argv))
	for i, word := range argv {
		quoted[i] = word
		if word == "" || strings.ContainsAny(word, " \t\n'\"\\$`|&;<>()*?#~") {
			quoted[i] = fmt.Sprintf("%q", word)
		}
	}
	return strings.Join(quoted, " ")
}

func (h *Host) recordCommand(c modules.Command) {
	line := "exec " + quoteArgv(c.Argv)
	if c.User != "" {
		line = "exec as " + c.User + " " + quoteArgv(c.Argv)
	}
	h.recordLine("%s", line)
	for _, variable := range c.Env {
		h.recordLine("  env %s", variable)
	}
	h.recordBody(c.Stdin)
}

// Announced returns the HTTP response body that Announce serves at an address and path, or "".
func (h *Host) Announced(addr, path string) string {
	h.mu.Lock()
	body := h.announced[addr+path]
	h.mu.Unlock()
	if body == nil {
		return ""
	}
	return string(body())
}

// Announce implements modules.Host. It opens no socket; use Announced to read the response.
func (h *Host) Announce(ctx context.Context, addr, path string, _ modules.TLS, body func() []byte) (func(), error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.announced[addr+path] = body
	h.recordLine("announce http://%s%s", addr, path)
	var once sync.Once
	stop := func() {
		once.Do(func() {
			h.mu.Lock()
			defer h.mu.Unlock()
			delete(h.announced, addr+path)
			h.recordLine("announce no more http://%s%s", addr, path)
		})
	}
	context.AfterFunc(ctx, stop)
	return stop, nil
}

// fakeSysctl applies a file in /etc/sysctl.d. Like systemd-sysctl, it ignores missing and read-only keys.
func (h *Host) fakeSysctl(c modules.Command) (string, error) {
	for line := range strings.Lines(h.Content(c.Argv[len(c.Argv)-1])) {
		key, value, ok := strings.Cut(line, "=")
		if !ok || strings.HasPrefix(line, "#") {
			continue
		}
		path := "/proc/sys/" + strings.ReplaceAll(strings.TrimSpace(key), ".", "/")
		h.mu.Lock()
		f := h.files[path]
		h.mu.Unlock()
		if f != nil && f.mode.Perm()&0o200 != 0 {
			h.Put(path, strings.TrimSpace(value)+"\n")
		}
	}
	return "", nil
}
