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

// ReadText reads a text file and strips any byte order mark. The size limit is the same as for YAML files. Errors do
// not include the path.
func ReadText(path string) ([]byte, error) {
	text, err := Read(path, MaxSize)
	if wide := WideEncoding(text); wide != "" {
		return nil, fmt.Errorf("is %s: save it as UTF-8", wide)
	}
	return TrimBOM(text), err
}

// pipeTimeout is as long as the timeout of a !command.
const pipeTimeout = 30 * time.Second

// ErrLarge is wrapped in the error for a file that exceeds its limit.
var ErrLarge = errors.New("which is pgrun's size limit for this file")

// Read reads a file of at most limit bytes. Its errors do not include the path.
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
	text, err := io.ReadAll(io.LimitReader(file, limit+1))
	if err != nil {
		return nil, Reason(err)
	}
	if int64(len(text)) > limit {
		return nil, fmt.Errorf("is larger than %d KiB, %w", limit>>10, ErrLarge)
	}
	return text, nil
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

// BOM is the byte order mark that Windows programs write at the start of UTF-8 files.
const BOM = "\ufeff"

// TrimBOM removes a leading byte order mark.
func TrimBOM(text []byte) []byte { return bytes.TrimPrefix(text, []byte(BOM)) }

// WideEncoding returns "UTF-16" or "UTF-32" if the text has that encoding, and "" otherwise. Without a byte order mark,
// it assumes that the first two characters are ASCII.
func WideEncoding(text []byte) string {
	begins := func(mark string) bool { return bytes.HasPrefix(text, []byte(mark)) }
	ascii := func(character, zero byte) bool { return zero == 0 && character >= '\t' && character <= '~' }
	switch {
	case begins("\xff\xfe\x00\x00"), begins("\x00\x00\xfe\xff"):
		return "UTF-32"
	case begins("\xff\xfe"), begins("\xfe\xff"):
		return "UTF-16"
	case len(text) < 4:
	case ascii(text[0], text[1]) && ascii(text[2], text[3]), ascii(text[1], text[0]) && ascii(text[3], text[2]):
		return "UTF-16"
	}
	return ""
}
