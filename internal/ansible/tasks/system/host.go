package system

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/modules"
)

const (
	// commandTimeout limits a command or a systemd job. Moving a home directory or stopping a database can be slow.
	commandTimeout = time.Hour
	maxHops        = 10 // for redirects and symlinks
)

// newCommand returns a command with the task's environment. It sets LC_ALL, because the output is parsed as English.
func newCommand(c *module.Call, argv ...string) modules.Command {
	return modules.Command{Argv: argv, Env: append(append([]string{}, c.Env...), "LC_ALL=C.UTF-8"),
		Deadline: commandTimeout}
}

// commandOutput runs a program, even in check mode, and returns its stdout.
func commandOutput(ctx context.Context, c *module.Call, argv ...string) (string, error) {
	result, err := c.Host.Exec(ctx, newCommand(c, argv...))
	if err != nil {
		return "", err
	}
	return string(result.Stdout), nil
}

// commandChange returns a change that is applied by running a program.
func commandChange(why string, program modules.Command) *modules.Change {
	return &modules.Change{Summary: why, Apply: func(ctx context.Context, h modules.Host) error {
		_, err := h.Exec(ctx, program)
		return err
	}}
}

// recordChange records a change that has already been made.
func recordChange(r *module.Result, change *modules.Change) {
	r.Changed, r.Changes = true, append(r.Changes, change)
}

// hasExitCode reports whether a program ran and failed with this exit code.
func hasExitCode(err error, code int) bool {
	var exit *modules.ExitError
	return errors.As(err, &exit) && exit.Code == code
}

// resolveSymlinks returns the final target of a symlink, so that writing the file preserves the link.
func resolveSymlinks(ctx context.Context, r modules.Reader, name string) (string, error) {
	for range maxHops {
		stat, err := modules.Lookup(ctx, r, name)
		if err != nil {
			return "", err
		}
		if stat == nil || stat.Target == "" {
			return name, nil
		}
		// modules.Host refuses to follow a link that another user could have created. In that case this read fails.
		if _, err := modules.ReadText(ctx, r, name); err != nil {
			return "", err
		}
		name = resolveAgainst(path.Dir(name), stat.Target)
	}
	return "", fmt.Errorf("%s: too many levels of symbolic links", name)
}

// resolveAgainst returns name if it is absolute, and otherwise joins it to dir.
func resolveAgainst(dir, name string) string {
	if path.IsAbs(name) {
		return name
	}
	return path.Join(dir, name)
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
	for range maxHops {
		response, err := r.Get(ctx, modules.Request{URL: at.String()})
		if err != nil {
			return "", fmt.Errorf("cannot fetch the key: %w", err)
		}
		if response.Status == 200 {
			return string(response.Body), nil
		}
		if response.Status/100 != 3 {
			return "", fmt.Errorf("cannot fetch the key: %s returned status %d", at.Redacted(), response.Status)
		}
		if at, err = at.Parse(response.Header["Location"]); err != nil {
			return "", err
		}
	}
	return "", fmt.Errorf("cannot fetch the key: too many redirects (the last one was to %s)", at.Redacted())
}
