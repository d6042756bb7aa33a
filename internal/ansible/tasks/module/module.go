// Package module defines the interface between tasks and the Ansible-compatible modules.
package module

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"net/url"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/userdb"
	"github.com/pgrun/pgrun/internal/host/sysinfo"
	"github.com/pgrun/pgrun/modules"
)

// Spec describes a module.
type Spec struct {
	// Names lists the short name first, then aliases. Each may be prefixed with ansible.builtin. or ansible.legacy.
	Names []string
	// New returns the parameter struct with its defaults. See Decode for the struct tags.
	New func() Module
	// FreeForm is the parameter that receives a free-form (not key=value) argument, or "" if there is none.
	FreeForm string
	// Source is the parameter that names a file or directory on the controller, unless remote_src is true. Folder is the
	// subdirectory to search for that file. If Source is also the FreeForm parameter, only the first word of its value is
	// the file name.
	Source, Folder string
	// Waits marks a module that changes nothing, so it may be interrupted when the run is stopped.
	Waits bool
}

// Module is the struct that holds a task's parameters. If it has a method "Validate() error", Decode calls that method
// to check the combination of parameters.
type Module interface {
	// Run executes the module. It returns an error if it fails and has only a message to report, with no other result
	// fields.
	Run(ctx context.Context, c *Call) (Outcome, error)
}

// Outcome is a pointer to a struct that embeds Result. Its JSON form is the value that register stores.
type Outcome interface{ Common() *Result }

// Result holds the fields that all modules return.
type Result struct {
	Changed bool   `json:"changed"`
	Failed  bool   `json:"failed"`
	Skipped bool   `json:"skipped,omitempty"`
	Msg     string `json:"msg,omitempty"`
	// Changes lists the changes that Ensure made, or would make in check mode. Their summaries and diffs are shown.
	Changes []*modules.Change `json:"-"`
}

// Common implements Outcome.
func (r *Result) Common() *Result { return r }

// Call is the context of one module invocation.
type Call struct {
	// Host acts with the privileges of User.
	Host  modules.Host
	User  userdb.Account
	Check bool     // change nothing
	Env   []string // NAME=value pairs from the environment keyword
	// LoginEnv replaces the environment of this process, unless it is nil.
	LoginEnv []string
	// Written is the source text of the task's parameters, before rendering.
	Written    string
	Sources    Sources
	Controller Controller
	Warn       func(what string)
	Hide       func(secrets ...string)
}

// Controller stores files on the controller, within the destination that the task names.
type Controller interface {
	// HostName returns the inventory name of the task's host.
	HostName() string
	// Locate makes a path on the controller absolute.
	Locate(path string) string
	HasFile(ctx context.Context, path, sha1 string) (bool, error)
	Upload(ctx context.Context, path string, content io.Reader) error
}

// Sources provides the controller's files that the task references.
type Sources interface {
	// Find resolves a name to a file or directory. The error wraps fs.ErrNotExist if there is none.
	Find(name string) (Source, error)
	// Below lists a directory recursively. Each directory comes before its contents.
	Below(folder Source) []Source
	// Read returns a file's content. It may need a round trip to the controller, so compare the SHA1 first.
	Read(ctx context.Context, file Source) ([]byte, error)
	// Render renders a template file with the task's variables.
	Render(file Source, o jinja.Options) (string, error)
}

// Source is a file or directory on the controller.
type Source struct {
	Path     string      `json:"path"`
	Mode     fs.FileMode `json:"mode"`
	Size     int64       `json:"size,omitempty"`
	SHA1     string      `json:"sha1,omitempty"`    // in hex, of the decrypted content
	Vaulted  bool        `json:"vaulted,omitempty"` // the content must not appear in a diff
	Link     string      `json:"link,omitempty"`    // the target, if it is a symlink
	Owner    string      `json:"owner,omitempty"`
	Modified string      `json:"modified,omitempty"` // in the controller's time zone
}

// Ensure checks modules in order, and applies their changes unless the call is in check mode.
func (c *Call) Ensure(ctx context.Context, r *Result, list ...modules.Module) error {
	for _, m := range list {
		change, err := m.Check(ctx, c.Host)
		if err != nil {
			return err
		}
		if err := c.Make(ctx, r, change); err != nil {
			return err
		}
	}
	return nil
}

// Make records a change, and applies it unless the call is in check mode. A nil change is ignored.
func (c *Call) Make(ctx context.Context, r *Result, change *modules.Change) error {
	if change == nil {
		return nil
	}
	if !c.Check {
		if change.Deadline > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, change.Deadline)
			defer cancel()
		}
		if err := change.Apply(ctx, c.Host); err != nil {
			return err
		}
	}
	if !change.Waits {
		r.Changed, r.Changes = true, append(r.Changes, change)
	}
	return nil
}

// Proxy returns the proxy for a URL from the environment of the task or the login session, or "".
func (c *Call) Proxy(at *url.URL) string {
	var login []string
	if machine, ok := c.Host.(sysinfo.Machine); ok {
		login, _ = machine.Session()
	}
	env := map[string]string{}
	for _, pair := range slices.Concat(login, c.Env) {
		name, text, _ := strings.Cut(pair, "=")
		env[name] = text
	}
	either := func(name string) string { return cmp.Or(env[name], env[strings.ToUpper(name)]) }
	for name := range strings.SplitSeq(strings.ToLower(either("no_proxy")), ",") {
		name = strings.TrimLeft(strings.TrimSpace(name), ".")
		if name == "*" || name == at.Host || strings.HasSuffix("."+strings.ToLower(at.Hostname()), "."+name) {
			return ""
		}
	}
	address := either(at.Scheme + "_proxy")
	if address != "" && !strings.Contains(address, "://") {
		return "http://" + address
	}
	return address
}

// Impersonator is a host that can act as another user.
type Impersonator interface {
	// As returns a host that acts as the given user (name or ID); "" means the user of this process. Files that it creates
	// belong to that user, and commands run as that user.
	As(ctx context.Context, user string) (modules.Host, userdb.Account, error)
}

const quotedPart = `'[^']*'|"(?:[^"\\]|\\.)*"|\\.`

var (
	shellWord = regexp.MustCompile(`(?s)^(?:` + quotedPart + `|[^ \t\r\n'"\\])+`)
	quoted    = regexp.MustCompile(`(?s)` + quotedPart)
)

// FirstWord splits off the first word of a command line, as Python's shlex does.
func FirstWord(text string) (word, rest string, err error) {
	raw := shellWord.FindString(text)
	if raw == "" {
		return "", "", errors.New("the command has a quote that is not closed, or ends with a backslash")
	}
	return quoted.ReplaceAllStringFunc(raw, func(part string) string {
		switch part[0] {
		case '\\':
			return part[1:]
		case '"':
			return strings.NewReplacer(`\\`, `\`, `\"`, `"`).Replace(part[1 : len(part)-1])
		}
		return part[1 : len(part)-1]
	}), strings.TrimLeft(text[len(raw):], " \t\r\n"), nil
}

// Words splits a command line as Python's shlex does.
func Words(text string) ([]string, error) {
	var list []string
	for text = strings.TrimLeft(text, " \t\r\n"); text != ""; {
		word, rest, err := FirstWord(text)
		if err != nil {
			return nil, err
		}
		list, text = append(list, word), rest
	}
	return list, nil
}
