package files

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha1"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/host/sysinfo"
	"github.com/pgrun/pgrun/modules"
)

const (
	maxDiffSize    = 1 << 20        // the largest file, in bytes, for which a diff is shown
	commandTimeout = 24 * time.Hour // Ansible has no timeout for these commands
)

// Writing holds the parameters shared by all modules that write a file.
type Writing struct {
	Ownership
	Backup    bool   `param:"backup"`
	Validator string `param:"validate"`
	Unsafe    bool   `param:"unsafe_writes"`
}

// Written holds the result fields shared by all modules that write a file.
type Written struct {
	BackupFile string `json:"backup_file,omitempty"`
	// exit status of the validate command; Stdout and Stderr are its output
	ExitStatus int     `json:"exit_status,omitempty"`
	Stdout     *string `json:"stdout,omitempty"`
	Stderr     *string `json:"stderr,omitempty"`
}

// content is the desired content of a file. It is opened only when needed.
type content struct {
	sha1   string
	size   int64
	secret bool
	open   func() (io.ReadCloser, error)
	// replacing, if set, has the owner and mode to use instead of a replaced file's, as Ansible does for remote_src.
	replacing *sysinfo.Inode
}

func bytesContent(data []byte) content {
	return content{
		sha1: fmt.Sprintf("%x", sha1.Sum(data)), size: int64(len(data)),
		open: func() (io.ReadCloser, error) { return bytesReader(data), nil },
	}
}

func bytesReader(data []byte) io.ReadCloser { return io.NopCloser(bytes.NewReader(data)) }

// hostContent returns the content of a file on the host. It does not compute the checksum.
func (j job) hostContent(ctx context.Context, name string, size int64) content {
	return content{size: size, open: func() (io.ReadCloser, error) { return j.disk.Open(ctx, name) }}
}

func (c content) read() ([]byte, error) {
	file, err := c.open()
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(file)
}

// ensureContent ensures that a file has the given content and ownership. A symlink is replaced, not followed.
func (j job) ensureContent(ctx context.Context, name string, from content, w Writing, out *Written) error {
	if _, err := applyMode(w.Mode, 0, false, 0); err != nil {
		return err
	}
	old, err := j.inspectPath(ctx, name)
	if err != nil {
		return err
	}
	change := &modules.Change{Summary: name + ": content differs", Deadline: commandTimeout}
	before := bytesContent(nil)
	switch {
	case old == nil:
		change.Summary = name + ": absent"
	case isLink(old):
	case !old.Mode.IsRegular():
		return modules.Hint(fmt.Errorf("%s is not a regular file (%s)", name, old.Mode), "move it away")
	case old.Readable:
		before = j.hostContent(ctx, name, old.Size)
		have, err := hexChecksum(before, sha1.New())
		if err != nil {
			return err
		}
		if have == from.sha1 {
			return j.setOwnership(ctx, name, w.Ownership)
		}
	}
	change.Before, change.After = diffContents(before, from)
	change.Apply = func(ctx context.Context, _ modules.Host) error {
		return j.replaceAtomically(ctx, name, old, from, w, out)
	}
	return j.Make(ctx, j.result, change)
}

// diffContents returns the contents to show in a diff, or nil if they are secret, large, binary or unreadable.
func diffContents(old, fresh content) (before, after []byte) {
	if fresh.secret || max(old.size, fresh.size) > maxDiffSize {
		return nil, nil
	}
	before, oldErr := old.read()
	after, freshErr := fresh.read()
	if errors.Join(oldErr, freshErr) != nil {
		return nil, nil
	}
	if bytes.IndexByte(before, 0) >= 0 || bytes.IndexByte(after, 0) >= 0 {
		return nil, nil
	}
	return before, after
}

// replaceAtomically writes a temporary file in the same directory, validates it, and renames it over the old file.
func (j job) replaceAtomically(ctx context.Context, name string, old *sysinfo.Inode, from content, w Writing,
	out *Written) error {
	temporary, err := j.writeTemp(ctx, name, from)
	if err != nil {
		return err
	}
	defer j.removeTemp(ctx, temporary)
	if old != nil {
		old = cmp.Or(from.replacing, old)
	}
	if err := j.inheritOwnership(ctx, temporary, old, w.Ownership); err != nil {
		return fmt.Errorf("%s was not written: %w", name, err)
	}
	if err := j.runValidator(ctx, w.Validator, temporary, out); err != nil {
		return err
	}
	if w.Backup && old != nil {
		if out.BackupFile, err = j.backupFile(ctx, name); err != nil {
			return err
		}
	}
	err = j.disk.Commit(ctx, temporary, name)
	if !errors.Is(err, syscall.EBUSY) {
		return err
	}
	if !w.Unsafe {
		return modules.Hint(err, "a mounted file cannot be replaced: set unsafe_writes: true to overwrite it in place")
	}
	data, err := from.read()
	if err != nil {
		return err
	}
	if err := j.disk.Overwrite(ctx, name, bytes.NewReader(data)); err != nil {
		return err
	}
	return j.unrecorded().setOwnership(ctx, name, w.Ownership)
}

func (j job) writeTemp(ctx context.Context, name string, from content) (string, error) {
	file, err := from.open()
	if err != nil {
		return "", err
	}
	defer file.Close()
	temporary, err := j.disk.Stage(ctx, name, file)
	switch {
	case errors.Is(err, syscall.ENOENT):
		err = modules.Hint(fmt.Errorf("the destination directory %s does not exist", path.Dir(name)),
			"create it first with the file module and state: directory")
	case errors.Is(err, syscall.EACCES):
		err = modules.Hint(err, "user %s cannot write in %s: set become: true", j.User.Name, path.Dir(name))
	}
	return temporary, err
}

// removeTemp removes a temporary file, even if the run has been stopped.
func (j job) removeTemp(ctx context.Context, name string) {
	_ = j.disk.Remove(context.WithoutCancel(ctx), name)
}

// inheritOwnership applies the owner, group and mode in o to a new file. Unset values are copied from the old file.
func (j job) inheritOwnership(ctx context.Context, name string, old *sysinfo.Inode, o Ownership) error {
	umask := j.disk.Umask()
	bits := 0o666 &^ umask
	if old != nil && !isLink(old) {
		bits = linux.ModeBits(old.Mode)
		kept := modules.Attributes{Owner: strconv.Itoa(old.UID), Group: strconv.Itoa(old.GID)}
		// Only root can change a file's owner, so EPERM is ignored.
		if err := j.disk.SetAttributes(ctx, name, kept); err != nil && !errors.Is(err, syscall.EPERM) {
			return err
		}
	}
	bits, err := applyMode(o.Mode, bits, false, umask)
	if err != nil {
		return err
	}
	o.Mode = octalMode(bits)
	return j.unrecorded().setOwnership(ctx, name, o)
}

// backupFile copies a file to a backup name in Ansible's format, with a random number instead of the process ID.
func (j job) backupFile(ctx context.Context, name string) (string, error) {
	_, old, err := j.resolvePath(ctx, name, true)
	if old == nil {
		return "", err
	}
	copied := fmt.Sprintf("%s.%d.%s~", name, 1000+rand.IntN(99000), time.Now().Format("2006-01-02@15:04:05"))
	if err := j.replaceAtomically(ctx, copied, old, j.hostContent(ctx, name, old.Size), Writing{}, nil); err != nil {
		return "", err
	}
	return copied, j.disk.SetTimes(ctx, copied, old.Accessed, old.ModTime)
}

func (j job) runValidator(ctx context.Context, line, temporary string, out *Written) error {
	if line == "" {
		return nil
	}
	if !strings.Contains(line, "%s") {
		return fmt.Errorf("validate must contain %%s as a placeholder for the new file, but is: %s", line)
	}
	argv, err := module.Words(line)
	if err != nil {
		return err
	}
	for at, word := range argv {
		argv[at] = strings.NewReplacer("%%", "%", "%s", temporary).Replace(word)
	}
	output, err := j.disk.Exec(ctx, modules.Command{Argv: argv, Env: j.Env, Deadline: commandTimeout})
	if exit := (*modules.ExitError)(nil); errors.As(err, &exit) {
		out.ExitStatus, out.Stdout, out.Stderr = exit.Code, new(string(output.Stdout)), new(string(output.Stderr))
		j.result.Failed, j.result.Msg = true, "failed to validate: "+err.Error()
	}
	return err
}
