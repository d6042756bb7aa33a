package files

import (
	"bytes"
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
	"github.com/pgrun/pgrun/modules"
)

const (
	mostDiff = 1 << 20        // bytes of a file that a diff shows
	patience = 24 * time.Hour // for programs, to which Ansible sets no limit
)

// Write makes a file have this content and ownership. It follows a link, and the folder must exist.
func Write(ctx context.Context, c *module.Call, r *module.Result, path string, content []byte, o Ownership) error {
	_, err := perform(c, r, func(j job) error {
		name, _, err := j.reach(ctx, path, true)
		if err != nil {
			return err
		}
		return j.put(ctx, name, text(content), Writing{Ownership: o}, &Written{})
	})
	return err
}

// Writing has the parameters of all modules that write a file.
type Writing struct {
	Ownership
	Backup    bool   `param:"backup"`
	Validator string `param:"validate"`
	Unsafe    bool   `param:"unsafe_writes"`
}

// Written is what a result tells of the writing.
type Written struct {
	BackupFile string  `json:"backup_file,omitempty"`
	ExitStatus int     `json:"exit_status,omitempty"` // of validate, with its output
	Stdout     *string `json:"stdout,omitempty"`
	Stderr     *string `json:"stderr,omitempty"`
}

// content is what a file is to have. It is opened only when it is needed.
type content struct {
	sha1   string
	size   int64
	secret bool
	open   func() (io.ReadCloser, error)
}

func text(data []byte) content {
	return content{
		sha1: fmt.Sprintf("%x", sha1.Sum(data)), size: int64(len(data)),
		open: func() (io.ReadCloser, error) { return opened(data), nil },
	}
}

func opened(data []byte) io.ReadCloser { return io.NopCloser(bytes.NewReader(data)) }

// stored returns the content of a file of the host, without its checksum.
func (j job) stored(ctx context.Context, name string, size int64) content {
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

// put makes a file have a content and an ownership. It replaces a link.
func (j job) put(ctx context.Context, name string, from content, w Writing, out *Written) error {
	if _, err := permissions(w.Mode, 0, false, 0); err != nil {
		return err
	}
	old, err := j.look(ctx, name)
	if err != nil {
		return err
	}
	change := &modules.Change{Summary: name + ": content differs", Deadline: patience}
	before := text(nil)
	switch {
	case old == nil:
		change.Summary = name + ": absent"
	case isLink(old):
	case !old.Mode.IsRegular():
		return modules.Hint(fmt.Errorf("%s is not a regular file (%s)", name, old.Mode), "move it away")
	case old.Readable:
		before = j.stored(ctx, name, old.Size)
		have, err := sum(before, sha1.New())
		if err != nil {
			return err
		}
		if have == from.sha1 {
			return j.own(ctx, name, w.Ownership)
		}
	}
	change.Before, change.After = diff(before, from)
	change.Apply = func(ctx context.Context, _ modules.Host) error { return j.swap(ctx, name, old, from, w, out) }
	return j.Make(ctx, j.result, change)
}

// diff returns the texts to show: none for what is secret, large, binary or unreadable.
func diff(old, fresh content) (before, after []byte) {
	if fresh.secret || max(old.size, fresh.size) > mostDiff {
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

// swap writes a file beside the old one, and moves it there when it is complete and valid.
func (j job) swap(ctx context.Context, name string, old *modules.Inode, from content, w Writing, out *Written) error {
	temporary, err := j.stage(ctx, name, from)
	if err != nil {
		return err
	}
	defer j.discard(ctx, temporary)
	if err := j.inherit(ctx, temporary, old, w.Ownership); err != nil {
		return fmt.Errorf("%s was not written: %w", name, err)
	}
	if err := j.validate(ctx, w.Validator, temporary, out); err != nil {
		return err
	}
	if w.Backup && old != nil {
		if out.BackupFile, err = j.backup(ctx, name); err != nil {
			return err
		}
	}
	err = j.disk.Commit(ctx, temporary, name)
	if !errors.Is(err, syscall.EBUSY) {
		return err
	}
	if !w.Unsafe {
		return modules.Hint(err, "a mounted file cannot be replaced: unsafe_writes: true writes into it")
	}
	data, err := from.read()
	if err != nil {
		return err
	}
	if err := j.disk.Overwrite(ctx, name, bytes.NewReader(data)); err != nil {
		return err
	}
	return j.quiet().own(ctx, name, w.Ownership)
}

func (j job) stage(ctx context.Context, name string, from content) (string, error) {
	file, err := from.open()
	if err != nil {
		return "", err
	}
	defer file.Close()
	temporary, err := j.disk.Stage(ctx, name, file)
	switch {
	case errors.Is(err, syscall.ENOENT):
		err = modules.Hint(fmt.Errorf("the destination directory %s does not exist", path.Dir(name)),
			"make it first, with file and state: directory")
	case errors.Is(err, syscall.EACCES):
		err = modules.Hint(err, "user %s cannot write in %s: set become: true", j.User.Name, path.Dir(name))
	}
	return temporary, err
}

// discard removes a temporary file, also when the run is stopped.
func (j job) discard(ctx context.Context, name string) {
	_ = j.disk.Remove(context.WithoutCancel(ctx), name)
}

// inherit gives a new file the ownership that is asked for, and else that of the old one.
func (j job) inherit(ctx context.Context, name string, old *modules.Inode, o Ownership) error {
	umask := j.disk.Umask()
	bits := 0o666 &^ umask
	if old != nil && !isLink(old) {
		bits = modules.Bits(old.Mode)
		kept := modules.Attributes{Owner: strconv.Itoa(old.UID), Group: strconv.Itoa(old.GID)}
		// Only root can give a file away.
		if err := j.disk.SetAttributes(ctx, name, kept); err != nil && !errors.Is(err, syscall.EPERM) {
			return err
		}
	}
	bits, err := permissions(o.Mode, bits, false, umask)
	if err != nil {
		return err
	}
	o.Mode = octal(bits)
	return j.quiet().own(ctx, name, o)
}

// backup copies a file to a name of Ansible's form, which has a process ID where this has a random number.
func (j job) backup(ctx context.Context, name string) (string, error) {
	_, old, err := j.reach(ctx, name, true)
	if old == nil {
		return "", err
	}
	copied := fmt.Sprintf("%s.%d.%s~", name, 1000+rand.IntN(99000), time.Now().Format("2006-01-02@15:04:05"))
	if err := j.swap(ctx, copied, old, j.stored(ctx, name, old.Size), Writing{}, nil); err != nil {
		return "", err
	}
	return copied, j.disk.SetTimes(ctx, copied, old.Accessed, old.ModTime)
}

func (j job) validate(ctx context.Context, line, temporary string, out *Written) error {
	if line == "" {
		return nil
	}
	if !strings.Contains(line, "%s") {
		return fmt.Errorf("validate must contain %%s, which stands for the new file: %s", line)
	}
	argv, err := module.Words(line)
	if err != nil {
		return err
	}
	for at, word := range argv {
		argv[at] = strings.NewReplacer("%%", "%", "%s", temporary).Replace(word)
	}
	said, err := j.disk.Exec(ctx, modules.Command{Argv: argv, Env: j.Env, Deadline: patience})
	if exit := (*modules.ExitError)(nil); errors.As(err, &exit) {
		out.ExitStatus, out.Stdout, out.Stderr = exit.Code, new(string(said.Stdout)), new(string(said.Stderr))
		j.result.Failed, j.result.Msg = true, "failed to validate: "+err.Error()
	}
	return err
}
