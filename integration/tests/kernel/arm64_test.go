//go:build integration

package kernel

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/pgrun/pgrun/integration/docker"
	"github.com/pgrun/pgrun/integration/image"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

// withEmulator runs a command with the emulator $0 registered for ELF files whose machine is arm64. go test -exec would
// not be enough, since tests start their own binary.
const withEmulator = `dir=$(dirname "$0")/binfmt && mkdir "$dir"
mount -t binfmt_misc none "$dir" || { echo "a private binfmt_misc needs Linux 6.7 or later"; exit 1; }
printf %s ':arm64:M:16:\x02\x00\xb7\x00::'"$0"':FP' >"$dir/register"
exec "$@"`

// TestARM64 runs the unit tests of the packages that run on hosts, compiled for arm64, under qemu-user.
func TestARM64(t *testing.T) {
	packages := listWorkerPackages(t)
	args := []string{"-ec", withEmulator, extractEmulator(t),
		"nice", "-n", "19", "go", "test", "-vet=off", "-count=1", "-timeout=30m"}
	cmd := exec.CommandContext(t.Context(), "sh", append(args, packages...)...)
	cmd.Dir, cmd.Env = harness.RepoPath(t), append(os.Environ(), "GOARCH=arm64", "CGO_ENABLED=0")
	cmd.ExtraFiles, cmd.Env = []*os.File{openNetlink(t)}, append(cmd.Env, "PGRUN_TEST_NETLINK_FD=3")
	// A user namespace has its own binfmt_misc, so the machine's stays as it is.
	same := []syscall.SysProcIDMap{{Size: 1 << 16}}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS,
		UidMappings: same, GidMappings: same, GidMappingsEnableSetgroups: true,
	}
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatalf("mapping all users into a namespace needs root: %v", err)
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("the tests of %d packages on arm64: %v", len(packages), err)
	}
}

// openNetlink opens a sock_diag socket for the tests of ldapwatch. qemu-user can use one, but not open it.
func openNetlink(t *testing.T) *os.File {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_NETLINK, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, syscall.NETLINK_INET_DIAG)
	harness.Must(t, err)
	socket := os.NewFile(uintptr(fd), "netlink")
	t.Cleanup(func() { harness.Must(t, socket.Close()) })
	return socket
}

// listWorkerPackages returns the worker, the roles, the helper commands and their imports, if they have tests.
func listWorkerPackages(t *testing.T) []string {
	t.Helper()
	out, err := docker.Run(t.Context(), nil, "go", "-C", harness.RepoPath(t), "list", "-deps", "-f",
		"{{if and .Module .Module.Main (or .TestGoFiles .XTestGoFiles)}}{{.ImportPath}}{{end}}",
		"./runner/worker", "./roles", "./internal/hostcmd/...")
	harness.Must(t, err)
	if !strings.Contains(out, "/internal/run/local\n") {
		t.Fatalf("the package with the system calls is not among:\n%s", out)
	}
	return strings.Fields(out)
}

func extractEmulator(t *testing.T) string {
	t.Helper()
	name, err := image.Make(t.Context(), "qemu-user", "trixie")
	harness.Must(t, err)
	program, err := docker.Command(t.Context(), "run", "--rm", "--network=none", "--log-driver=none", name,
		"cat", "/usr/bin/qemu-aarch64")
	harness.Must(t, err)
	path := filepath.Join(t.TempDir(), "qemu-aarch64")
	// Another process writes it: a child that a parallel test forks would inherit the open file, and keep it busy.
	_, err = docker.Run(t.Context(), strings.NewReader(program), "install", "/dev/stdin", path)
	harness.Must(t, err)
	return path
}
