package system

import (
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// newKernel has br_netfilter loaded and tcp_cubic built in. Its modprobe knows dummy, and the alias rtnl-link-veth.
func newKernel() *fake.Host {
	const loaded = "br_netfilter 32768 0 - Live 0x0\n"
	h := fake.New()
	h.Put("/proc/modules", loaded)
	h.Put("/proc/sys/kernel/osrelease", "6.1.0\n")
	h.Put("/lib/modules/6.1.0/modules.builtin", "kernel/net/ipv4/tcp_cubic.ko\n")
	h.Fail(1, "modprobe: FATAL: Module nosuch not found", "modprobe", "--", "nosuch")
	h.Say("", "modprobe", "--", "rtnl-link-veth")
	h.Answer(func(modules.Command) (string, error) {
		h.Put("/proc/modules", loaded+"dummy 16384 0 - Live 0x0\n")
		return "", nil
	}, "modprobe", "--", "dummy")
	h.Answer(func(modules.Command) (string, error) {
		h.Put("/proc/modules", "")
		return "", nil
	}, "modprobe", "-r")
	return h
}

func TestModprobeLoadsAndUnloads(t *testing.T) {
	for args, program := range map[string]string{
		"name: br-netfilter":                "",
		"name: tcp_cubic":                   "",
		"name: br, state: absent":           "",
		"name: dummy, params: a=2 b=3":      "exec modprobe -- dummy a=2 b=3\n",
		"name: br_netfilter, state: absent": "exec modprobe -r -- br_netfilter\n",
	} {
		h, task := newKernel(), "modprobe: {"+args+"}"
		checkAndRun(t, h, task, program != "")
		assertContains(t, h.Log(), program)
		assertUnchanged(t, h, task)
	}
}

func TestModprobeOfAnAliasIsNoChange(t *testing.T) {
	outcome, err := runTask(t, newKernel(), "modprobe: {name: rtnl-link-veth}", false)
	if err != nil || outcome.Common().Changed {
		t.Error(outcome, err)
	}
}

func TestModprobeKeepsARejectedModuleOutOfTheNextBoot(t *testing.T) {
	h := newKernel()
	_, err := runTask(t, h, "modprobe: {name: nosuch, persistent: present}", false)
	if !hasExitCode(err, 1) || h.Content(bootModulesDir+"/nosuch.conf") != "" {
		t.Error(err, h.Log())
	}
}

func TestModprobePersists(t *testing.T) {
	const boot, own, other = bootModulesDir + "/dummy.conf", moduleOptionsDir + "/dummy.conf", moduleOptionsDir + "/x.conf"
	type files = map[string]string
	for _, c := range []struct {
		args          string
		before, after files
	}{
		{"persistent: present, params: a=1", nil, files{boot: "dummy\n", own: "options dummy a=1\n"}},
		{"persistent: present, params: b=2 a=1", files{"/etc/modules": "dummy\n", other: "options dummy a=1 b=2 # c\n"},
			files{boot: "", own: "", other: "options dummy a=1 b=2 # c\n"}},
		{"persistent: present, params: a=2", files{own: "softdep dummy pre: x", other: "options dummy a=1\noptions y a=1\n"},
			files{own: "softdep dummy pre: x\noptions dummy a=2\n", other: "#options dummy a=1\noptions y a=1\n"}},
		{"persistent: absent", files{"/etc/modules": "loop\ndummy\n", own: "options dummy a=1\n"},
			files{"/etc/modules": "loop\n#dummy\n", own: "#options dummy a=1\n"}},
		{"params: a=2", files{own: "options dummy a=1\n"}, files{boot: "", own: "options dummy a=1\n"}},
	} {
		h, task := newKernel(), "modprobe: {name: dummy, "+c.args+"}"
		h.PutLink(bootModulesDir+"/modules.conf", "../modules")
		h.PutLink(bootModulesDir+"/masked.conf", "/dev/null")
		for name, text := range c.before {
			h.Put(name, text)
		}
		checkAndRun(t, h, task, true)
		for name, want := range c.after {
			if got := h.Content(name); got != want {
				t.Errorf("%s: %s has %q", c.args, name, got)
			}
		}
		assertUnchanged(t, h, task)
	}
}
