package commands

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/value"
)

// virtualization collects what shows that a machine is a guest or a host. As in Ansible, the first sign gives the
// type, so their order matters.
type virtualization struct {
	kind, role  string
	guest, host []string
}

func (v *virtualization) noteSign(seen bool, kind, role string, list *[]string) {
	if seen && v.kind == "" {
		v.kind, v.role = kind, role
	}
	if seen && !slices.Contains(*list, kind) {
		*list = append(*list, kind)
	}
}

func (v *virtualization) noteGuest(seen bool, kind string) { v.noteSign(seen, kind, "guest", &v.guest) }

func (v *virtualization) noteHost(seen bool, kind string) { v.noteSign(seen, kind, "host", &v.host) }

func (f facts) gatherVirtualization() {
	var v virtualization
	f.detectContainer(&v)
	xen, isXenHost := f.has("/proc/xen"), strings.Contains(f.read("/proc/xen/capabilities"), "control_d")
	v.noteHost(isXenHost, "xen")
	if v.kind == "" { // Ansible does not list it
		v.noteSign(xen, "xen", "guest", new([]string))
	}
	f.detectFirmware(&v)
	v.noteGuest(strings.Contains(f.read("/proc/cpuinfo"), "QEMU Virtual CPU"), "kvm")
	loaded := "\n" + f.read("/proc/modules")
	v.noteHost(strings.Contains(loaded, "\nkvm "), "kvm")
	v.noteHost(strings.Contains(loaded, "\nvboxdrv "), "virtualbox")
	v.noteSign(strings.Contains(loaded, "\nvirtio "), "kvm", "guest", &v.host)
	v.noteHost(f.has("/dev/kvm"), "kvm")
	v.noteSign(true, "NA", "NA", new([]string))
	f.setString("virtualization_type", v.kind).setString("virtualization_role", v.role).
		set("virtualization_tech_guest", value.Texts(v.guest)).set("virtualization_tech_host", value.Texts(v.host))
}

func (f facts) detectContainer(v *virtualization) {
	cgroups := f.read("/proc/1/cgroup")
	v.noteGuest(strings.Contains(cgroups, "/docker/") || strings.Contains(cgroups, "/docker-"), "docker")
	v.noteGuest(strings.Contains(cgroups, "/lxc/") || strings.Contains(cgroups, "/machine-lxc"), "lxc")
	v.noteGuest(strings.Contains(cgroups, "/system.slice/containerd.service"), "containerd")
	environment := "\x00" + f.read("/proc/1/environ") // only root can read it
	v.noteGuest(strings.Contains(environment, "container=lxc"), "lxc")
	v.noteGuest(strings.Contains(environment, "container=podman"), "podman")
	v.noteGuest(strings.Contains(environment, "\x00container="), "container")
	openVZ := f.has("/proc/vz") && !f.has("/proc/lve")
	v.noteHost(openVZ && f.has("/proc/bc"), "openvz")
	v.noteGuest(openVZ && !f.has("/proc/bc"), "openvz")
	manager := f.read("/run/systemd/container")
	v.noteGuest(manager != "", manager)
	v.noteGuest(f.has("/.dockerenv"), "docker")
	v.noteGuest(len(v.guest) > 0, "container")
}

// firmwareSigns has a line for each hypervisor: its type, a file of DMI, and the beginnings of that file's content.
const firmwareSigns = `kvm,product_name,KVM,Bochs,AHV,CloudStack KVM
oVirt,sys_vendor,oVirt
RHV,product_family,RHV
RHEV,product_name,RHEV Hypervisor
VMware,product_name,VMware
openstack,product_name,OpenStack Compute,OpenStack Nova
xen,bios_vendor,Xen
virtualbox,bios_vendor,innotek GmbH
kvm,bios_vendor,Amazon EC2,DigitalOcean,Hetzner,Linode
kvm,sys_vendor,QEMU,Amazon EC2,DigitalOcean,Google,Scaleway,Nutanix
KubeVirt,sys_vendor,KubeVirt
VirtualPC,sys_vendor,Microsoft Corporation
parallels,sys_vendor,Parallels Software
openstack,sys_vendor,OpenStack Foundation
bhyve,product_name,BHYVE`

func (f facts) detectFirmware(v *virtualization) {
	for line := range strings.SplitSeq(firmwareSigns, "\n") {
		sign := strings.Split(line, ",")
		text := f.read(dmiDir + sign[1])
		for _, beginning := range sign[2:] {
			v.noteGuest(strings.HasPrefix(text, beginning), sign[0])
		}
	}
}
