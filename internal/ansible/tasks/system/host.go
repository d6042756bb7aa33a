package system

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/modules"
)

const (
	// patience bounds a program or a job of systemd. To move a home folder or to stop a database may take long.
	patience = time.Hour
	mostHops = 10 // of redirects and symbolic links
)

// command returns a program to be run with the task's environment. Its messages are read in English.
func command(c *module.Call, argv ...string) modules.Command {
	return modules.Command{Argv: argv, Env: append(append([]string{}, c.Env...), "LC_ALL=C.UTF-8"), Deadline: patience}
}

// output runs a program, also in check mode.
func output(ctx context.Context, c *module.Call, argv ...string) (string, error) {
	result, err := c.Host.Exec(ctx, command(c, argv...))
	if err != nil {
		return "", err
	}
	return string(result.Stdout), nil
}

// running returns the change that a program makes.
func running(why string, program modules.Command) *modules.Change {
	return &modules.Change{Summary: why, Apply: func(ctx context.Context, h modules.Host) error {
		_, err := h.Exec(ctx, program)
		return err
	}}
}

// noted records a change that is made already.
func noted(r *module.Result, change *modules.Change) {
	r.Changed, r.Changes = true, append(r.Changes, change)
}

// exited reports whether a program ran and failed with this code.
func exited(err error, code int) bool {
	var exit *modules.ExitError
	return errors.As(err, &exit) && exit.Code == code
}

// readText returns "" for a file that is missing.
func readText(ctx context.Context, r modules.Reader, name string) (string, error) {
	text, err := r.ReadFile(ctx, name, modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(text), err
}

// resolve returns the file that a link leads to, so that the link stays when the file is written.
func resolve(ctx context.Context, r modules.Reader, name string) (string, error) {
	for range mostHops {
		stat, err := modules.Lookup(ctx, r, name)
		if err != nil {
			return "", err
		}
		if stat == nil || stat.Target == "" {
			return name, nil
		}
		// The host refuses to read through a link that another user could have made.
		if _, err := readText(ctx, r, name); err != nil {
			return "", err
		}
		name = below(path.Dir(name), stat.Target)
	}
	return "", fmt.Errorf("%s: too many levels of symbolic links", name)
}

// below returns a path that is absolute, or else relative to a folder.
func below(folder, name string) string {
	if path.IsAbs(name) {
		return name
	}
	return path.Join(folder, name)
}

func splitLines(text string) []string {
	var lines []string
	for line := range strings.Lines(text) {
		lines = append(lines, strings.TrimRight(line, "\r\n"))
	}
	return lines
}

func joinLines(lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return strings.Join(lines, "\n") + "\n"
}

func isURL(text string) bool {
	return strings.HasPrefix(text, "http://") || strings.HasPrefix(text, "https://")
}

// fetchKey returns the public keys at a URL.
func fetchKey(ctx context.Context, r modules.Reader, address string) (string, error) {
	at, err := url.Parse(address)
	if err != nil {
		return "", err
	}
	for range mostHops {
		answer, err := r.Get(ctx, modules.Request{URL: at.String()})
		if err != nil {
			return "", fmt.Errorf("fetching the key: %w", err)
		}
		if answer.Status == 200 {
			return string(answer.Body), nil
		}
		if answer.Status/100 != 3 {
			return "", fmt.Errorf("fetching the key: %s answers with status %d", at.Redacted(), answer.Status)
		}
		if at, err = at.Parse(answer.Header["Location"]); err != nil {
			return "", err
		}
	}
	return "", fmt.Errorf("fetching the key: too many redirects, the last to %s", at.Redacted())
}
