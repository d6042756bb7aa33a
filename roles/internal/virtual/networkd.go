package virtual

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strconv"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const keepAddresses = `# Written by pgrun. Without this, a restart of systemd-networkd removes the virtual IPs.
[Network]
KeepConfiguration=static
`

var (
	networkFile = regexp.MustCompile(`(?m)^NETWORK_FILE=(/.+\.network)$`)
	// keepSetting also matches the former name, which netplan writes for `critical: true`.
	keepSetting = regexp.MustCompile(`(?m)^\s*(KeepConfiguration|CriticalConnection)\s*=`)
)

// ConfigureNetworkd makes systemd-networkd keep the virtual IPs, if it manages their interface. It removes the
// addresses of other programs when it starts, and updates of the system restart it. It reads the drop-in at that
// start, so it needs no reload.
func (w Wanted) ConfigureNetworkd(ctx context.Context, t *runner.Target) error {
	interfaces, err := Interfaces(ctx, t)
	if err != nil {
		return err
	}
	var steps []modules.Module
	for _, i := range interfaces {
		reaches := slices.ContainsFunc(w.Addresses, func(a config.VirtualIP) bool { return i.Reaches(a.Addr) })
		if i.Name != w.Interface && !reaches {
			continue
		}
		file, err := i.findNetworkFile(ctx, t)
		if err != nil {
			return err
		}
		if file != "" {
			dir := "/etc/systemd/network/" + path.Base(file) + ".d"
			steps = append(steps, modules.Directory{Path: dir, Attributes: modules.Root(0o755)},
				modules.File{Path: dir + "/00-pgrun.conf", Content: keepAddresses, Attributes: modules.Root(0o644)})
		}
	}
	return t.Ensure(ctx, steps...)
}

// findNetworkFile returns the file with which systemd-networkd has configured the interface. It returns "" if there is
// none, or if that file decides what is kept: a root filesystem on the network needs more than the static addresses.
func (i Interface) findNetworkFile(ctx context.Context, r modules.Reader) (string, error) {
	state, err := r.ReadFile(ctx, "/run/systemd/netif/links/"+strconv.Itoa(i.index), 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	found := networkFile.FindStringSubmatch(string(state))
	if found == nil {
		return "", nil
	}
	text, err := r.ReadFile(ctx, found[1], 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	if keepSetting.Match(text) {
		return "", nil
	}
	return found[1], nil
}
