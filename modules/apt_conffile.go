package modules

import (
	"bufio"
	"bytes"
	"context"
	"crypto/md5" // dpkg's digest of configuration files
	"errors"
	"fmt"
	"io/fs"
	"strings"
)

// Pristine reports whether a configuration file is unchanged since its package
// installed it. It is false for a file that is not in the package.
//
// Deprecated: Use apt.Pristine.
func Pristine(ctx context.Context, r Reader, name, path string) (bool, error) {
	status, err := r.ReadFile(ctx, statusPath, 4*MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	shipped := conffile(status, name, path)
	if shipped == "" {
		return false, nil
	}
	text, err := r.ReadFile(ctx, path, MaxFile)
	if err != nil {
		return false, err
	}
	return fmt.Sprintf("%x", md5.Sum(text)) == shipped, nil
}

// conffile returns the digest of a package's configuration file from dpkg's
// status: the field Conffiles has lines of the form " path digest".
func conffile(status []byte, name, path string) string {
	lines := bufio.NewScanner(bytes.NewReader(status))
	lines.Buffer(nil, len(status)+1)
	current, field := "", ""
	for lines.Scan() {
		line := lines.Text()
		if !strings.HasPrefix(line, " ") {
			key, value, _ := strings.Cut(line, ":")
			if field = key; key == "Package" {
				current = strings.TrimSpace(value)
			}
			continue
		}
		words := strings.Fields(line)
		if current == name && field == "Conffiles" && len(words) > 1 && words[0] == path {
			return words[1]
		}
	}
	return ""
}
