package system

import (
	"context"
	"fmt"
	"path"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/modules/apt"
)

// installDeb installs package files with apt-get, which resolves their dependencies and respects holds.
func (m *aptTask) installDeb(ctx context.Context, c *module.Call, r *aptResult) error {
	files := strings.Split(string(m.Deb), ",")
	if strings.Contains(string(m.Deb), "://") {
		made, err := commandOutput(ctx, c, "mktemp", "--directory", "--tmpdir", "pgrun-deb.XXXXXXXX")
		if err != nil {
			return err
		}
		dir := strings.TrimSpace(made)
		files = []string{path.Join(dir, "package.deb")}
		defer func() { _, _ = commandOutput(context.WithoutCancel(ctx), c, "rm", "-rf", "--", dir) }()
		// apt-helper uses the machine's proxy settings and has no size limit.
		if _, err := commandOutput(ctx, c, "/usr/lib/apt/apt-helper", "download-file", string(m.Deb), files[0]); err != nil {
			return err
		}
	}
	installed, err := apt.InstalledPackages(ctx, c.Host)
	if err != nil {
		return err
	}
	var pending []string
	for _, file := range files {
		file = resolveAgainst(c.User.Home, file)
		stdout, err := commandOutput(ctx, c, "dpkg-deb", "--show", "--showformat=${Package}:${Architecture} ${Version}", file)
		if err != nil {
			return fmt.Errorf("cannot read the package file: %w", err)
		}
		name, version, _ := strings.Cut(strings.TrimSpace(stdout), " ")
		pending = appendIf(pending, !installed[name].Installed() || installed[name].Version != version, file)
	}
	if len(pending) == 0 {
		return nil
	}
	// Ansible uses dpkg here, which never removes conflicting packages; --no-remove matches that.
	return m.aptGet(ctx, c, r, "install", append([]string{"--no-remove", "--"}, pending...)...)
}
