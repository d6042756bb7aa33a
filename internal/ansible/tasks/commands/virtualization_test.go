package commands

import (
	"fmt"
	"testing"

	"github.com/pgrun/pgrun/internal/ansible/value"
)

func TestVirtualization(t *testing.T) {
	for want, files := range map[string]map[string]string{
		`NA NA []`: {},
		`container guest ["container","docker"]`: {
			"/proc/1/environ": "A=b\x00container=docker\x00", "/run/systemd/container": "docker",
		},
		`docker guest ["docker","container"]`: {"/run/systemd/container": "docker"},
		`lxc guest ["lxc","container","kvm"]`: {"/proc/1/environ": "container=lxc", dmiDir + "sys_vendor": "QEMU"},
		`kvm guest ["kvm"]`:                   {dmiDir + "sys_vendor": "Amazon EC2", "/dev/kvm": ""},
		`kvm host []`:                         {"/proc/modules": "kvm_intel 1\nkvm 2"},
		`openstack guest ["openstack","kvm"]`: {dmiDir + "product_name": "OpenStack Nova", dmiDir + "sys_vendor": "QEMU"},
	} {
		f := facts{object: newObject(), read: func(name string) string { return files[name] }, has: func(name string) bool {
			_, has := files[name]
			return has
		}}
		f.gatherVirtualization()
		get := func(name string) string { return value.Get(f.Node, "virtualization_"+name).Value }
		guest := value.JSON(value.Get(f.Node, "virtualization_tech_guest"))
		if got := fmt.Sprintf("%s %s %s", get("type"), get("role"), guest); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
