// Package module is the contract between tasks and the modules that have Ansible's names.
package module

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"net/url"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
)

// Spec describes a module.
type Spec struct {
	// Names has the short name first, then the others. ansible.builtin. and ansible.legacy. may stand before each.
	Names []string
	// New returns the parameters with their defaults. See Decode for their tags.
	New func() Module
	// FreeForm is the parameter that takes a text which is no list of key=value; "" for none.
	FreeForm string
	// Source is the parameter that names a file or folder of the controller, unless remote_src is true. It is
	// looked for in Folder. With FreeForm it is the first word.
	Source, Folder string
	// Waits marks a module that changes nothing and may be cut short when the run is stopped.
	Waits bool
}

// Module is the parameters of a task. One that has Validate() error is asked whether they fit together.
type Module interface {
	// Run returns an error for a failure with no more to say than its message.
	Run(ctx context.Context, c *Call) (Outcome, error)
}

// Outcome is a pointer to a struct that embeds Result. As JSON it is what register keeps.
type Outcome interface{ Common() *Result }

// Result is what all modules return.
type Result struct {
	Changed bool   `json:"changed"`
	Failed  bool   `json:"failed"`
	Skipped bool   `json:"skipped,omitempty"`
	Msg     string `json:"msg,omitempty"`
	// Changes are those that Ensure has made or foreseen. The operator sees their summaries and diffs.
	Changes []*modules.Change `json:"-"`
}

// Common implements Outcome.
func (r *Result) Common() *Result { return r }

// Call is what a module has for one run.
type Call struct {
	// Host acts with the rights of User.
	Host  modules.Host
	User  modules.Account
	Check bool     // change nothing
	Env   []string // NAME=value, of the keyword environment
	// Written is the text of the task's parameters before they were rendered.
	Written string
	Sources Sources
	Warn    func(what string)
	Hide    func(secrets ...string)
}

// Sources are the files of the controller that the task names.
type Sources interface {
	// Find returns the file or folder of a name. The error wraps fs.ErrNotExist where there is none.
	Find(name string) (Source, error)
	// Below returns all files and folders below a folder, each folder before what is in it.
	Below(folder Source) []Source
	// Read may cost a round trip: compare SHA1 first.
	Read(ctx context.Context, file Source) ([]byte, error)
	// Render returns the result of a template, with the task's variables.
	Render(file Source, o jinja.Options) (string, error)
}

// Source is a file or folder of the controller.
type Source struct {
	Path    string      `json:"path"`
	Mode    fs.FileMode `json:"mode"`
	Size    int64       `json:"size,omitempty"`
	SHA1    string      `json:"sha1,omitempty"`    // in hex, of the decrypted content
	Vaulted bool        `json:"vaulted,omitempty"` // no diff may show the content
}

// Ensure checks modules in order, and makes their changes unless the call is in check mode.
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

// Make notes a change, and makes it unless the call is in check mode. nil is no change.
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

// Proxy returns the proxy that the task's environment or the login's names for an address, or "".
func (c *Call) Proxy(at *url.URL) string {
	var login []string
	if machine, ok := c.Host.(modules.Machine); ok {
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
	// As returns the host with the rights of a user, who is given by name or ID; "" is who runs this process.
	// Files that it makes belong to that user, and commands run as that user.
	As(ctx context.Context, user string) (modules.Host, modules.Account, error)
}

const quotedPart = `'[^']*'|"(?:[^"\\]|\\.)*"|\\.`

var (
	shellWord = regexp.MustCompile(`(?s)^(?:` + quotedPart + `|[^ \t\r\n'"\\])+`)
	quoted    = regexp.MustCompile(`(?s)` + quotedPart)
)

// FirstWord cuts a word from a text as Python's shlex does.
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
