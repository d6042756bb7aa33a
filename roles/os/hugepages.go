package os

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const (
	hugePagesUnit    = "pgrun-transparent-huge-pages.service"
	hugePagesSetting = "/sys/kernel/mm/transparent_hugepage/enabled"
)

// applyHugePages sets transparent huge pages at boot and now. The kernel has
// no sysctl for it, so a oneshot unit writes it before services start.
func (r *Role) applyHugePages(ctx context.Context, t *runner.Target) error {
	const path = "/etc/systemd/system/" + hugePagesUnit
	if r.TransparentHugePages == "leave" || !hasEndpoint(t, runner.DoorServer) {
		// Disable a unit left by an earlier setting. The live value stays until the next boot.
		return t.Ensure(ctx, modules.Service{Name: hugePagesUnit, Stopped: true, Disabled: true})
	}
	if t.Facts.Container {
		t.SkipQuietly(ctx, "transparent huge pages", "a container shares its kernel with others")
		return nil
	}
	_, err := t.Lstat(ctx, hugePagesSetting)
	if errors.Is(err, fs.ErrNotExist) {
		t.SkipQuietly(ctx, "transparent huge pages", "this kernel has none")
		return nil
	}
	if err != nil {
		return err
	}
	service := modules.Service{Name: hugePagesUnit, Restart: []string{path}, RestartAtOnce: true}
	return t.Ensure(ctx,
		modules.File{Path: path, Content: renderHugePagesUnit(r.TransparentHugePages), Attributes: modules.Root(0o644)},
		service,
		modules.Func{Name: "transparent huge pages", Find: func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
			if _, restarts, err := service.Stale(ctx, reader); err != nil || len(restarts) > 0 {
				return nil, err // the restart sets it
			}
			return r.liveHugePages(ctx, reader)
		}},
	)
}

// liveHugePages returns a change if the kernel's value was modified after the unit set it.
func (r *Role) liveHugePages(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
	unit, err := reader.Unit(ctx, hugePagesUnit)
	if err != nil || !unit.Running() {
		return nil, err
	}
	now, err := reader.ReadFile(ctx, hugePagesSetting, 0)
	if err != nil || strings.Contains(string(now), "["+r.TransparentHugePages+"]") {
		return nil, err
	}
	return &modules.Change{
		Label:   modules.VerbUpdate.Of("transparent huge pages").Because("the kernel had " + strings.TrimSpace(string(now))),
		Summary: "the kernel has " + strings.TrimSpace(string(now)),
		Apply: func(ctx context.Context, h modules.Host) error {
			return h.Job(ctx, hugePagesUnit, "restart")
		},
	}, nil
}

func renderHugePagesUnit(value string) string {
	return fmt.Sprintf(`[Unit]
Description=Transparent huge pages: %[1]s
DefaultDependencies=no
After=sysinit.target local-fs.target
Before=basic.target
ConditionPathExists=/sys/kernel/mm/transparent_hugepage/enabled

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -c 'echo %[1]s > /sys/kernel/mm/transparent_hugepage/enabled; echo %[1]s > /sys/kernel/mm/transparent_hugepage/defrag'

[Install]
WantedBy=basic.target
`, value)
}
