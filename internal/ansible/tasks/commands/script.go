package commands

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
)

// script runs a script from the controller on the host. As in Ansible, a shell parses the arguments.
type script struct{ program }

func (m *script) Validate() error {
	if strings.TrimSpace(m.Cmd) == "" {
		return errors.New("no script given")
	}
	return nil
}

func (m *script) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	name, is, err := m.skipReason(ctx, c, c.AbsolutePath(ctx, ""))
	if err != nil {
		return nil, err
	}
	if name != "" {
		return &module.Result{Skipped: true, Msg: fmt.Sprintf("%s %s, so the script is not run", name, is)}, nil
	}
	file, arguments, err := module.FirstWord(strings.TrimSpace(m.Cmd))
	if err != nil {
		return nil, err
	}
	source, err := c.Sources.Find(file)
	switch {
	case err != nil:
		return nil, err
	case c.Check && m.Creates == "" && m.Removes == "":
		return &module.Result{Skipped: true, Msg: "Check mode is not supported for this task."}, nil
	case c.Check:
		return &module.Result{Changed: true}, nil
	}
	return m.execute(ctx, c, source, arguments)
}

func (m *script) execute(ctx context.Context, c *module.Call, s module.Source, args string) (module.Outcome, error) {
	text, err := c.Sources.Read(ctx, s)
	if err != nil {
		return nil, err
	}
	// Use /var/tmp, because /tmp is more often mounted noexec.
	file, private := path.Join("/var/tmp", "pgrun-"+rand.Text(), path.Base(s.Path)), modules.Attributes{Mode: 0o700}
	if err := c.Host.MakeDir(ctx, path.Dir(file), private); err != nil {
		return nil, err
	}
	defer func() {
		ctx := context.WithoutCancel(ctx)
		if err := errors.Join(c.Host.Remove(ctx, file), c.Host.Remove(ctx, path.Dir(file))); err != nil {
			c.Warn("could not remove the script's temporary directory: " + err.Error())
		}
	}()
	if err := c.Host.WriteFile(ctx, modules.Content{Path: file, Data: text, Attributes: private}); err != nil {
		return nil, err
	}
	line := fmt.Sprintf("%s %s %s", m.Executable, quote.Shell(file), args)
	r := &output{}
	r.setStreams("", "", "")
	return r, r.runCommand(ctx, c, modules.Command{Argv: []string{"/bin/sh", "-c", line}, Dir: c.AbsolutePath(ctx,
		m.Chdir)}, "")
}
