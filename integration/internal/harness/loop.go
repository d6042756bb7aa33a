//go:build integration

package harness

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// AttachLoopDevice returns a device with an empty ext4 file system, for lab.Extras.Devices.
func AttachLoopDevice(t *testing.T) string {
	t.Helper()
	image := filepath.Join(t.TempDir(), "disk")
	WriteFile(t, image, "")
	Must(t, os.Truncate(image, 8<<30))
	RunCommand(t, "", "mkfs.ext4", "-q", image)
	out, err := exec.Command("losetup", "--find", "--show", image).Output()
	Must(t, err)
	device := strings.TrimSpace(string(out))
	t.Cleanup(func() { _ = exec.Command("losetup", "--detach", device).Run() })
	return device
}
