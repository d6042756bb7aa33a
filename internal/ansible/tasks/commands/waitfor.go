package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/pyregexp"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/modules"
)

type waitFor struct {
	Host           string      `param:"host"`
	Port           *int        `param:"port"`
	Path           module.Path `param:"path"`
	Regex          *string     `param:"search_regex"`
	State          string      `param:"state" choices:"started,stopped,present,absent"`
	Delay          int         `param:"delay"`
	Sleep          int         `param:"sleep"`
	Timeout        int         `param:"timeout"`
	ConnectTimeout int         `param:"connect_timeout"`
	Msg            string      `param:"msg"`
	pattern        *pyregexp.Regexp
}

func newWaitFor() module.Module {
	return &waitFor{Host: "127.0.0.1", State: "started", Sleep: 1, Timeout: 300, ConnectTimeout: 5}
}

type waitResult struct {
	module.Result
	State   string            `json:"state"`
	Port    *int              `json:"port"`
	Path    *module.Path      `json:"path"`
	Regex   *string           `json:"search_regex"`
	Groups  []string          `json:"match_groups"`
	Named   map[string]string `json:"match_groupdict"`
	Elapsed int               `json:"elapsed"`
}

func toDuration(n int) time.Duration { return time.Duration(n) * time.Second }

func (m *waitFor) Validate() (err error) {
	switch {
	case m.Port != nil && m.Path != "":
		return errors.New("wait_for accepts port or path, not both")
	case m.Path != "" && m.State == "stopped":
		return errors.New(`state "stopped" applies only to a port: use "absent" for a path`)
	case m.Regex != nil:
		if m.pattern, err = pyregexp.Compile(*m.Regex, pyregexp.Flags{Multiline: true, Bytes: true}); err != nil {
			return fmt.Errorf("search_regex: %w", err)
		}
	}
	return nil
}

func (m *waitFor) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	// Bounded: by the task's timeout.
	if c.Check {
		return noCheckMode("wait_for"), nil
	}
	r := &waitResult{State: m.State, Port: m.Port, Regex: m.Regex, Groups: []string{}, Named: map[string]string{}}
	if m.Path != "" {
		r.Path = &m.Path
	}
	start := time.Now()
	defer func() { r.Elapsed = int(time.Since(start).Seconds()) }()
	if m.Port == nil && m.Path == "" {
		return r, modules.Pause(ctx, toDuration(m.Delay+m.Timeout))
	}
	bounded, cancel := context.WithTimeout(ctx, toDuration(m.Timeout))
	defer cancel()
	for pause := toDuration(m.Delay); modules.Pause(bounded, pause) == nil; pause = max(toDuration(m.Sleep),
		time.Second/20) {
		present, err := m.isPresent(bounded, c, r)
		if bounded.Err() != nil {
			break
		}
		if err != nil {
			return nil, err
		}
		if present != m.wantsAbsent() {
			return r, nil
		}
	}
	r.Failed, r.Msg = true, cmp.Or(m.Msg, "Timeout when waiting for "+m.describeTarget())
	return r, context.Cause(ctx)
}

func (m *waitFor) wantsAbsent() bool { return m.State == "stopped" || m.State == "absent" }

func (m *waitFor) describeTarget() string {
	what, gone := string(m.Path), " to be absent."
	if m.Port != nil {
		what, gone = fmt.Sprintf("%s:%d", m.Host, *m.Port), " to stop."
	}
	switch {
	case m.wantsAbsent():
		return what + gone
	case m.Regex != nil:
		return "search string " + *m.Regex + " in " + what
	case m.Port == nil:
		return "file " + what
	}
	return what
}

// isPresent reports whether the port is open or the path exists, and whether search_regex matches if it is set.
func (m *waitFor) isPresent(ctx context.Context, c *module.Call, r *waitResult) (bool, error) {
	if m.Port != nil {
		return m.isListening(ctx, c), nil
	}
	name := c.AbsolutePath(ctx, m.Path)
	if m.pattern == nil || m.wantsAbsent() {
		_, err := c.Host.Lstat(ctx, name)
		return err == nil, ignoreMissing(err)
	}
	text, err := c.Host.ReadFile(ctx, name, maxDownloadSize)
	if err != nil {
		return false, ignoreMissing(err)
	}
	found, err := m.pattern.Search(string(text))
	for at := 1; found != nil && at < len(m.pattern.Names); at++ {
		r.Groups = append(r.Groups, found.Group(at))
		if name := m.pattern.Names[at]; name != "" {
			r.Named[name] = found.Group(at)
		}
	}
	return found != nil, err
}

func (m *waitFor) isListening(ctx context.Context, c *module.Call) bool {
	connecting, cancel := context.WithTimeout(ctx, toDuration(m.ConnectTimeout))
	defer cancel()
	conn, err := c.Dial(connecting, "tcp", net.JoinHostPort(m.Host, strconv.Itoa(*m.Port)))
	if err != nil {
		return false
	}
	defer conn.Close()
	if m.pattern == nil || m.wantsAbsent() {
		return true
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	text := make([]byte, 1<<20)
	for size := 0; size < len(text) && err == nil; {
		var n int
		n, err = conn.Read(text[size:])
		size += n
		if matches, _ := m.pattern.Matches(string(text[:size])); matches { // too slow a pattern runs into the timeout
			return true
		}
	}
	return false
}

func noCheckMode(name string) *module.Result {
	return &module.Result{Skipped: true, Msg: "remote module (" + name + ") does not support check mode"}
}
