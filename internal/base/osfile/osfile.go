// Package osfile reads and removes local files that may be missing. It is for code that has no modules.Reader.
package osfile

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
)

// Text returns the content of a file, or "" if it cannot be read.
func Text(path string) string {
	text, _ := os.ReadFile(path)
	return string(text)
}

// ReadJSON decodes a file. The error wraps fs.ErrNotExist if the file is missing.
func ReadJSON[T any](path string, into *T) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

// Exists reports whether a path leads to a file of any kind.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// IsDir reports whether a path leads to a directory.
func IsDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// Remove is like os.Remove, but a missing file is no error.
func Remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
