// Package inputfile reads the operator's files on the controller.
package inputfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// Absolute resolves a path against dir, or against the user's home directory if it starts with ~/.
func Absolute(dir, path string) string {
	if rest, ok := strings.CutPrefix(path, "~/"); ok {
		if home, err := os.UserHomeDir(); err == nil {
			return filepath.Join(home, rest)
		}
	}
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}

// MaxSize is the size limit of a YAML file. Even inventories with thousands of hosts are smaller.
const MaxSize = 4 << 20

// MaxListing limits the output of an inventory script.
const MaxListing = 64 << 20

// pipeTimeout is as long as the timeout of a !command.
const pipeTimeout = 30 * time.Second

// ErrLarge is wrapped in the error for a file that exceeds its limit.
var ErrLarge = errors.New("which is pgrun's size limit for this file")

// Read reads the bytes of a file, at most limit. Its errors do not include the path.
func Read(path string, limit int64) ([]byte, error) {
	// Without O_NONBLOCK, opening a pipe with no writer would block.
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, Reason(err)
	}
	defer file.Close()
	if err := checkReadable(file); err != nil {
		return nil, err
	}
	return ReadAll(file, limit)
}

// ReadAll is like Read for a file that is open, and may be of any kind.
func ReadAll(file *os.File, limit int64) ([]byte, error) {
	var size int64
	if info, _ := file.Stat(); info != nil && info.Mode().IsRegular() {
		size = info.Size()
	}
	if err := CheckSize(size, limit); err != nil {
		return nil, err
	}
	content, err := readSized(io.LimitReader(file, limit+1), size)
	if err != nil {
		return nil, Reason(err)
	}
	if err := CheckSize(int64(len(content)), limit); err != nil {
		return nil, err
	}
	return content, nil
}

// readSized reads to the end, with as little memory as it can. The size is 0 if it is unknown.
func readSized(r io.Reader, size int64) ([]byte, error) {
	if size == 0 {
		return io.ReadAll(r)
	}
	content := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
	_, err := content.ReadFrom(r)
	return content.Bytes(), err
}

// CheckSize returns an error that wraps ErrLarge if size exceeds limit, which is a whole number of KiB.
func CheckSize(size, limit int64) error {
	switch {
	case size <= limit:
		return nil
	case limit%(1<<20) == 0:
		return fmt.Errorf("is larger than %d MiB, %w", limit>>20, ErrLarge)
	}
	return fmt.Errorf("is larger than %d KiB, %w", limit>>10, ErrLarge)
}

// Output keeps the first Limit bytes that a program prints.
type Output struct {
	Limit int
	kept  bytes.Buffer
	isCut bool
}

// Write implements io.Writer. It never fails, so that the program ends with its own exit code.
func (o *Output) Write(text []byte) (int, error) {
	room := min(len(text), o.Limit-o.kept.Len())
	o.isCut = o.isCut || room < len(text)
	o.kept.Write(text[:room])
	return len(text), nil
}

// Bytes returns what was kept, and an error if the program has printed more.
func (o *Output) Bytes() ([]byte, error) {
	if o.isCut {
		return o.kept.Bytes(), fmt.Errorf("printed more than %d KiB", o.Limit>>10)
	}
	return o.kept.Bytes(), nil
}

// checkReadable rejects files that are not regular, except the pipe of a shell's <(command).
func checkReadable(file *os.File) error {
	info, err := file.Stat()
	switch {
	case err != nil:
		return Reason(err)
	case info.IsDir():
		return errors.New("is a directory, not a file")
	case info.Mode().IsRegular():
		return nil
	case info.Mode()&os.ModeNamedPipe != 0 && filepath.Dir(file.Name()) == "/dev/fd":
		return file.SetReadDeadline(time.Now().Add(pipeTimeout))
	}
	return errors.New("is not a regular file")
}

// Reason strips the path from an error of package os.
func Reason(err error) error {
	var at *fs.PathError
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return errors.New("there is no such file")
	case errors.As(err, &at):
		return at.Err
	}
	return err
}
