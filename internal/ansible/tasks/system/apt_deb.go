package system

import (
	"context"
	"fmt"
	"path"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/modules/apt"
)

// installDeb installs package files with apt-get, which brings their dependencies and respects holds.
func (m *aptTask) installDeb(ctx context.Context, c *module.Call, r *aptResult) error {
	files := strings.Split(string(m.Deb), ",")
	if strings.Contains(string(m.Deb), "://") {
		made, err := output(ctx, c, "mktemp", "--directory", "--tmpdir", "pgrun-deb.XXXXXXXX")
		if err != nil {
			return err
		}
		folder := strings.TrimSpace(made)
		files = []string{path.Join(folder, "package.deb")}
		defer func() { _, _ = output(context.WithoutCancel(ctx), c, "rm", "-rf", "--", folder) }()
		// apt's own helper knows the machine's proxy, and takes files of any size.
		if _, err := output(ctx, c, "/usr/lib/apt/apt-helper", "download-file", string(m.Deb), files[0]); err != nil {
			return err
		}
	}
	installed, err := apt.InstalledPackages(ctx, c.Host)
	if err != nil {
		return err
	}
	var open []string
	for _, file := range files {
		file = below(c.User.Home, file)
		said, err := output(ctx, c, "dpkg-deb", "--show", "--showformat=${Package}:${Architecture} ${Version}", file)
		if err != nil {
			return fmt.Errorf("reading the package file: %w", err)
		}
		name, version, _ := strings.Cut(strings.TrimSpace(said), " ")
		open = flag(open, !installed[name].Installed() || installed[name].Version != version, file)
	}
	if len(open) == 0 {
		return nil
	}
	// dpkg, which Ansible runs, removes nothing to make room for a package.
	return m.aptGet(ctx, c, r, "install", append([]string{"--no-remove", "--"}, open...)...)
}
