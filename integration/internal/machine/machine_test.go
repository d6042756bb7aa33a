package machine

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// fakeDocker is what the docker command prints on some machine.
type fakeDocker struct{ version, endpoint, info string }

func (d fakeDocker) install(t *testing.T) {
	t.Helper()
	script := fmt.Sprintf("case $1 in version) echo '%s';; context) echo '%s';; info) echo '%s';; esac",
		d.version, d.endpoint, d.info)
	installProgram(t, "docker", script)
}

func installProgram(t *testing.T, name, script string) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

func TestEnginesThatCannotRunALab(t *testing.T) {
	const socket = "unix:///var/run/docker.sock"
	for want, d := range map[string]fakeDocker{
		"is Podman":          {version: "Server:\n Podman Engine:\n  Version: 5.4.2"},
		"ssh://build.test":   {endpoint: "ssh://build.test"},
		"is Docker Desktop":  {endpoint: socket, info: `{"OperatingSystem":"Docker Desktop"}`},
		"is rootless Docker": {endpoint: socket, info: `{"SecurityOptions":["name=cgroupns","name=rootless"]}`},
		"userns-remap":       {endpoint: socket, info: `{"SecurityOptions":["name=userns"]}`},
		"Docker 19.03.15":    {endpoint: socket, info: `{"ServerVersion":"19.03.15"}`},
	} {
		t.Run(want, func(t *testing.T) {
			d.install(t)
			if runtime.GOOS != "linux" {
				want = runtime.GOOS
			}
			if got := fmt.Sprint(Check(t.Context())); !strings.Contains(got, want) {
				t.Errorf("got %s", got)
			}
		})
	}
}

func TestOrdinaryEnginesAreAccepted(t *testing.T) {
	for _, version := range []string{"20.10.24+dfsg1", "26.1.5+dfsg1", "29.0.1", "dev"} {
		e := engine{ServerVersion: version, SecurityOptions: []string{"name=apparmor", "name=cgroupns"}}
		if err := e.check(); err != nil {
			t.Errorf("%s: %v", version, err)
		}
	}
}

func TestMakeRefusesMacOS(t *testing.T) {
	installProgram(t, "uname", "echo Darwin")
	installProgram(t, "docker", "exit 0")
	out, err := exec.CommandContext(t.Context(), "../../docker.sh").CombinedOutput()
	if err == nil {
		t.Fatal("docker.sh accepts macOS")
	}
	if !strings.Contains(string(out), "does not run on Darwin") {
		t.Errorf("got %s", out)
	}
}

func TestDiskNeedsRoomBeyondTheAlert(t *testing.T) {
	if err := checkDisk("/var/lib/docker", 252*gib, 48*gib); err != nil {
		t.Error(err)
	}
	got := fmt.Sprint(checkDisk("/var/lib/docker", 500*gib, 40*gib))
	if !strings.Contains(got, "has 40.0 GiB free, and a lab needs 45.0") {
		t.Errorf("got %s", got)
	}
}

func TestSubnetsAvoidTheMachinesRoutes(t *testing.T) {
	const trie = `Main:
  +-- 0.0.0.0/0 3 0 4
     |-- 0.0.0.0
        /1 link UNICAST
        /0 universe UNICAST
Id 52:
     |-- %s
        /%d link UNICAST
`
	for _, c := range []struct {
		address string
		bits    int
		want    string
	}{
		{"10.89.0.0", 24, "10.213.0.0/24"},
		{"10.213.0.77", 32, "10.213.1.0/24"},
		{"10.213.0.0", 22, "10.213.4.0/24"},
		{"10.0.0.0", 8, "172.29.0.0/24"},
	} {
		free := listSubnetsBeside(parseRoutes(fmt.Sprintf(trie, c.address, c.bits)))
		if got := free[0].String(); got != c.want {
			t.Errorf("beside %s/%d: %s, want %s", c.address, c.bits, got, c.want)
		}
	}
}
