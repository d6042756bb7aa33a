package commands

import (
	"cmp"
	"context"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/host/mounts"
	"github.com/pgrun/pgrun/modules"
)

const dmiDir = "/sys/devices/virtual/dmi/id/"

var kernelArgument = regexp.MustCompile(`(?:"[^"]*"|\S)+`)

func (f facts) gatherFirmware() {
	for name := range strings.FieldsSeq(`bios_date bios_vendor bios_version board_asset_tag board_name board_serial
		board_vendor board_version chassis_asset_tag chassis_serial chassis_vendor chassis_version product_name
		product_serial product_uuid product_version system_vendor`) {
		f.setString(name, cmp.Or(f.read(dmiDir+strings.Replace(name, "system", "sys", 1)), "NA"))
	}
}

func (f facts) gatherKernel() {
	f.addObject("apparmor").setString("status", "disabled")
	if f.has("/sys/kernel/security/apparmor") {
		f.addObject("apparmor").setString("status", "enabled")
	}
	// In a chroot, something else than for init is mounted at /, or nothing.
	own, init := mounts.Parse(f.read("/proc/self/mountinfo")), mounts.Parse(f.read("/proc/1/mountinfo"))
	isSame := own["/"].Device == init["/"].Device && own["/"].Root == init["/"].Root
	f.set("is_chroot", value.Bool(len(init) > 0 && !isSame))
	if loads := strings.Fields(f.read("/proc/loadavg")); len(loads) > 2 {
		o := f.addObject("loadavg")
		for at, name := range []string{"1m", "5m", "15m"} {
			o.set(name, value.Typed(&yaml.Node{Kind: yaml.ScalarNode, Value: loads[at]}, nil))
		}
	}
	last, all := f.addObject("cmdline"), f.addObject("proc_cmdline")
	for _, argument := range kernelArgument.FindAllString(f.read("/proc/cmdline"), -1) {
		name, n := parseSetting(argument, "=")
		switch former := value.Get(all.Node, name); {
		case former == nil || !value.IsText(n):
			all.set(name, n)
		case former.Kind == yaml.SequenceNode:
			all.appendTo(name, n)
		default:
			all.set(name, value.List(former, n))
		}
		last.set(name, n)
	}
}

// parseSetting splits a word into a name and a value, which is true if the word has none.
func parseSetting(word, between string) (string, *yaml.Node) {
	if name, text, has := strings.Cut(word, between); has {
		return name, value.Text(text)
	}
	return word, value.Bool(true)
}

func (f facts) gatherIdentities() {
	for _, kind := range []string{"dsa", "rsa", "ecdsa", "ed25519"} {
		if key := strings.Fields(f.read("/etc/ssh/ssh_host_" + kind + "_key.pub")); len(key) > 1 {
			name := "ssh_host_key_" + kind + "_public"
			f.setString(name, key[1]).setString(name+"_keytype", key[0])
		}
	}
	f.setString("hostnqn", f.read("/etc/nvme/hostnqn"))
	f.setString("iscsi_iqn", f.readTable("/etc/iscsi/initiatorname.iscsi", "=")["InitiatorName"])
}

func (f facts) gatherSystemd(ctx context.Context) {
	if !f.has("/run/systemd/system") {
		return
	}
	result, err := f.call.Host.Exec(ctx, modules.Command{Argv: []string{"systemctl", "--version"}})
	if err != nil {
		return
	}
	version, rest, _ := strings.Cut(strings.TrimPrefix(string(result.Stdout), "systemd "), "\n")
	features, _, _ := strings.Cut(rest, "\n")
	f.addObject("systemd").setString("features", features).setInt("version", leadingInt(version))
}
