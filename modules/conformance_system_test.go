package modules_test

import (
	"context"
	_ "embed"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

func systemCases() []conformanceCase {
	etcd := func(state, boot string) func(h *fake.Host) {
		return func(h *fake.Host) {
			h.Put("/etc/etcd.conf", "a\n")
			h.SetUnit(modules.Unit{Name: "etcd", ActiveState: state, UnitFileState: boot})
		}
	}
	changed := func(h *fake.Host) {
		etcd("active", "enabled")(h)
		h.Put("/etc/etcd.conf", "b\n")
	}
	swappiness := map[string]string{"vm.swappiness": "1", "net.ipv4.ip_local_port_range": "1024 65000"}
	kernel := func(h *fake.Host) {
		h.Put("/proc/sys/vm/swappiness", "60\n")
		h.Put("/proc/sys/net/ipv4/ip_local_port_range", "32768\t60999\n")
	}
	return []conformanceCase{
		{"service", modules.Service{Name: "etcd"}, etcd("inactive", "disabled")},
		{"service without waiting", modules.Service{Name: "etcd", NoBlock: true}, etcd("inactive", "disabled")},
		{"service whose unit was just written", modules.Service{Name: "x"}, func(h *fake.Host) { h.Put("/etc/systemd/system/x.service", "") }},
		{"service stopped", modules.Service{Name: "etcd", Stopped: true, Disabled: true}, etcd("active", "enabled")},
		{"service masked", modules.Service{Name: "etcd", Masked: true}, etcd("active", "enabled")},
		{"group", modules.Group{Name: "ssl", System: true}, nil},
		{"service unmasked", modules.Service{Name: "etcd"}, func(h *fake.Host) {
			h.SetUnit(modules.Unit{Name: "etcd", LoadState: "masked", UnitFileState: "masked"})
		}},
		{"service unmasked and disabled", modules.Service{Name: "etcd", Stopped: true, Disabled: true}, func(h *fake.Host) {
			h.SetUnit(modules.Unit{Name: "etcd", UnitFileState: "enabled"})
			_ = h.Job(context.Background(), "etcd", "mask")
		}},
		{"service with changed unit", modules.Service{Name: "etcd"}, func(h *fake.Host) {
			h.SetUnit(modules.Unit{Name: "etcd", ActiveState: "active", UnitFileState: "enabled", NeedsReload: true})
		}},
		{"timer of a service whose unit has changed", modules.Service{Name: "x.timer", Starts: "x.service"}, func(h *fake.Host) {
			h.SetUnit(modules.Unit{Name: "x.timer", ActiveState: "active", UnitFileState: "enabled"})
			h.SetUnit(modules.Unit{Name: "x.service", ActiveState: "inactive", NeedsReload: true})
		}},
		{"service to reload", modules.Service{Name: "etcd", Reload: []string{"/etc/etcd.conf"}}, changed},
		{"service to restart", modules.Service{Name: "etcd", Restart: []string{"/etc/etcd.conf"}, RestartAtOnce: true}, changed},
		{"user", modules.User{Name: "etcd", Groups: []string{"root"}, Home: "/var/lib/etcd", Shell: "/usr/sbin/nologin", System: true}, nil},
		{"user that differs", modules.User{Name: "etcd", Group: "ssl", Groups: []string{"root"}, Home: "/x", Shell: "/y"}, func(h *fake.Host) {
			h.AddUser("etcd", 900, "/var/lib/etcd", "/bin/sh")
			h.AddUser("ssl", 901, "/", "/bin/sh")
		}},
		{"user whose group is there", modules.User{Name: "etcd", System: true}, func(h *fake.Host) {
			h.Put("/etc/group", "root:x:0:\netcd:x:105:\n")
		}},
		{"sysctl", modules.Sysctl{Name: "90-pgrun", Values: swappiness}, kernel},
		{"sysctl that a container refuses", modules.Sysctl{Name: "90-pgrun", Values: swappiness, Optional: true}, func(h *fake.Host) {
			h.Put("/proc/sys/vm/swappiness", "60\n", modules.Attributes{Mode: 0o444})
		}},
	}
}
