package ssh

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	skeema "github.com/skeema/knownhosts"
	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/run/openssh"
)

const (
	maxKnownHosts = 64 << 20
	maxKnownLine  = 60 << 10 // the library cannot read lines over 64 KiB
)

// readKnownHosts loads the known_hosts files, skipping missing ones. Errors from db may name a temporary copy of a
// file; the function origin maps that name back to the original.
func readKnownHosts(files []string, warn func(string, ...any)) (db *skeema.HostKeyDB, origin func(string) string, err error) {
	var there []string
	var texts [][]byte
	isClean := true
	for _, path := range files {
		text, err := openssh.ReadFile(path, maxKnownHosts)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, nil, unreachableError("make the file readable", "known_hosts: %w", err)
		}
		cleaned, err := blankInvalidLines(path, inputfile.UnifyLineEnds(inputfile.Decode(text)), warn)
		if err != nil {
			return nil, nil, err
		}
		there, texts, isClean = append(there, path), append(texts, cleaned), isClean && bytes.Equal(cleaned, text)
	}
	if !isClean {
		return readCleaned(there, texts)
	}
	if db, err = skeema.NewDB(there...); err != nil {
		return nil, nil, unreachableError("correct or remove the line", "known_hosts: %w", err)
	}
	return db, func(name string) string { return name }, nil
}

// readCleaned loads copies of the known_hosts files with the unparsable lines blanked out. OpenSSH ignores such lines,
// but the Go parser rejects a file that has no others, or a very long one.
func readCleaned(files []string, texts [][]byte) (*skeema.HostKeyDB, func(string) string, error) {
	dir, err := os.MkdirTemp("", "pgrun-known-hosts-")
	if err != nil {
		return nil, nil, fmt.Errorf("known_hosts: %w", err)
	}
	defer os.RemoveAll(dir)
	origins := map[string]string{}
	var copies []string
	for i, path := range files {
		copied := filepath.Join(dir, strconv.Itoa(i))
		if err := os.WriteFile(copied, texts[i], 0o600); err != nil {
			return nil, nil, fmt.Errorf("known_hosts: %w", err)
		}
		origins[copied] = path
		copies = append(copies, copied)
	}
	db, err := skeema.NewDB(copies...)
	if err != nil {
		return nil, nil, unreachableError("correct or remove the line", "known_hosts (copies of %v): %w", files, err)
	}
	return db, func(name string) string { return origins[name] }, nil
}

// blankInvalidLines replaces unparsable lines with empty ones, which preserves the line numbers. An unparsable
// @revoked line is an error: the Go parser would skip it, and trust the key.
func blankInvalidLines(path string, text []byte, warn func(string, ...any)) ([]byte, error) {
	lines := bytes.Split(text, []byte("\n"))
	for i, line := range lines {
		line = bytes.TrimSpace(line)
		if len(line) == 0 || line[0] == '#' {
			continue
		}
		var err error
		if len(line) > maxKnownLine {
			err = fmt.Errorf("longer than %d bytes", maxKnownLine)
		} else {
			_, _, _, _, _, err = ssh.ParseKnownHosts(line)
		}
		if err == nil {
			continue
		}
		if bytes.HasPrefix(line, []byte("@revoked")) {
			return nil, unreachableError("correct or remove the line", "%s:%d: cannot parse this revocation: %w", path, i+1,
				err)
		}
		lines[i] = nil
		if isUnknownKeyType(err) {
			continue
		}
		warn("%s:%d: ignored: %v", path, i+1, err)
	}
	return bytes.Join(lines, []byte("\n")), nil
}

// isUnknownKeyType reports whether a line is valid but has a key type that pgrun does not know. Newer versions of
// OpenSSH write such lines beside the others, so they need no warning.
func isUnknownKeyType(err error) bool {
	return errors.Is(err, errors.ErrUnsupported) || strings.Contains(err.Error(), "unknown key algorithm")
}

// stamp changes when a file is written.
type stamp struct{ size, modified int64 }

func stampOf(path string) stamp {
	info, err := os.Stat(path)
	if err != nil {
		return stamp{}
	}
	return stamp{size: info.Size(), modified: info.ModTime().UnixNano()}
}

// acceptKey adds the key of an unknown host to known_hosts.
func (h *hostKeys) acceptKey(t *openssh.Target, remote net.Addr, key ssh.PublicKey) error {
	if err := checkKnownHostsFile(h.files[0]); err != nil {
		return unreachableError("set UserKnownHostsFile to a file named known_hosts, or add the key yourself",
			"cannot save the host key of %s: %w", t.KeyName, err)
	}
	h.accepting.Lock()
	defer h.accepting.Unlock()
	file, err := h.openLocked()
	if err != nil {
		return unreachableError("make the known_hosts file writable, or add the key yourself",
			"cannot save the host key of %s: %w", t.KeyName,
			err)
	}
	defer file.Close()
	// Another run may have added the same host before this run locked the file.
	if err := h.recheckKey(t, remote, key); !skeema.IsHostUnknown(err) {
		h.mu.Lock()
		defer h.mu.Unlock()
		return h.explainError(t, key, err)
	}
	if err := appendLine(file, skeema.Line([]string{skeema.Normalize(t.KeyName)}, key)); err != nil {
		return unreachableError("", "cannot save the host key of %s in %s: %w", t.KeyName, h.files[0], err)
	}
	h.mu.Lock()
	h.stamp = stampOf(h.files[0])
	if h.accepted == nil {
		h.accepted = map[string]ssh.PublicKey{}
	}
	h.accepted[t.KeyName] = key
	h.mu.Unlock()
	h.warn("new host key of %s: %s, added to %s", t.KeyName, formatFingerprint(key), h.files[0])
	return nil
}

// recheckKey checks a host key against the current content of known_hosts.
func (h *hostKeys) recheckKey(t *openssh.Target, remote net.Addr, key ssh.PublicKey) error {
	h.mu.Lock()
	if stampOf(h.files[0]) != h.stamp {
		h.db, h.err = nil, nil
	}
	h.mu.Unlock()
	return h.compareKey(t, remote, key)
}

// errLocked is the error for a file that another program keeps locked.
var errLocked = errors.New("another program keeps it locked")

// openLocked opens and locks the first known_hosts file, for reading and appending. After one failure to get the lock,
// later calls fail immediately. The caller must hold h.accepting.
func (h *hostKeys) openLocked() (*os.File, error) {
	if h.lockErr != nil {
		return nil, h.lockErr
	}
	path := h.files[0]
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(path, os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := flockWithTimeout(file, h.lockTimeout); err != nil {
		file.Close()
		err = fmt.Errorf("cannot lock %s: %w", path, err)
		if errors.Is(err, errLocked) {
			h.lockErr = err
		}
		return nil, err
	}
	return file, nil
}

// flockWithTimeout locks a file, waiting at most for the timeout.
func flockWithTimeout(file *os.File, timeout time.Duration) error {
	for late := time.Now().Add(timeout); ; {
		err := unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case !errors.Is(err, unix.EWOULDBLOCK):
			return err
		case time.Now().After(late):
			return fmt.Errorf("%w for more than %s", errLocked, timeout)
		}
		time.Sleep(20 * time.Millisecond) // poll, because flock has no timeout
	}
}

// appendLine appends a line to the file, first adding a newline if the file does not end with one.
func appendLine(file *os.File, line string) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if size := info.Size(); size > 0 {
		last := make([]byte, 1)
		if _, err := file.ReadAt(last, size-1); err != nil {
			return err
		}
		if last[0] != '\n' {
			line = "\n" + line
		}
	}
	if _, err := file.WriteString(line + "\n"); err != nil {
		return err
	}
	return file.Sync()
}

// checkKnownHostsFile returns an error if a file's name or content shows that it is not a known_hosts file.
// UserKnownHostsFile can name any file, and a host key appended to authorized_keys would allow a login.
func checkKnownHostsFile(path string) error {
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil { // the file does not exist yet
		resolved = path
	}
	name := filepath.Base(resolved)
	if strings.HasPrefix(name, "authorized_keys") {
		return fmt.Errorf("%s lists who may log in and is not a known_hosts file", path)
	}
	saved, err := openssh.ReadFile(path, maxKnownHosts)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	text := inputfile.Decode(saved)
	if !bytes.HasSuffix(saved, text) { // a line in UTF-8 would damage the file
		return fmt.Errorf("%s is UTF-16, and needs to be saved as UTF-8", path)
	}
	if strings.HasPrefix(name, "known_hosts") {
		return nil
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return fmt.Errorf("%s is missing or empty, and pgrun starts a new file of host keys only if its name begins with "+
			"known_hosts", path)
	}
	if !hasOnlyHostKeys(text) {
		return fmt.Errorf("%s does not look like a known_hosts file: it has an unusual name and lines that are not host keys",
			path)
	}
	return nil
}

// hasOnlyHostKeys reports whether text contains host keys and nothing else.
func hasOnlyHostKeys(text []byte) bool {
	found := false
	for line := range bytes.Lines(text) {
		line = bytes.TrimSpace(line)
		if len(line) == 0 || line[0] == '#' {
			continue
		}
		if _, _, _, _, _, err := ssh.ParseKnownHosts(line); err != nil && !isUnknownKeyType(err) {
			return false
		}
		found = true
	}
	return found
}
