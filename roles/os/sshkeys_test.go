package os

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
)

const (
	keyPrefix = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE"
	alice     = keyPrefix + "A alice"
	bob       = keyPrefix + "B bob"
	carol     = keyPrefix + "C carol"

	keysFile = "/home/admin/.ssh/authorized_keys"
)

func newMachineWithAdmin() *fake.Host {
	h := newMachine()
	h.Put("/etc/passwd", "root:x:0:0::/root:/bin/sh\nadmin:x:1000:1000::/home/admin:/bin/sh\n")
	return h
}

func TestOnlyKeysThatWereListedAreRemoved(t *testing.T) {
	h := newMachineWithAdmin()
	h.Put(keysFile, "# a note\nno-pty "+keyPrefix+"A laptop\n"+carol)
	const others = "# a note\n" + carol + "\n"
	for _, run := range []struct{ section, want string }{
		{"ssh_keys: [" + alice + ", " + bob + "]", others + alice + keyMarker + "\n" + bob + keyMarker + "\n"},
		{"ssh_keys: [" + bob + "]", others + bob + keyMarker + "\n"},
		{"", others + bob + keyMarker + "\n"},
	} {
		steps, err := newInventory(run.section).Apply(t, "db1", Name, h, false)
		if err != nil || h.Content(keysFile) != run.want {
			t.Fatalf("%s: %v\n%s\n%s", run.section, err, h.Content(keysFile), steps)
		}
		if steps, err = newInventory(run.section).Apply(t, "db1", Name, h, false); err != nil || len(steps.Changed()) > 0 {
			t.Errorf("%s, the second run: %v\n%s", run.section, err, steps)
		}
	}
}

func TestKeysNeedAnExistingUser(t *testing.T) {
	_, err := newInventory("{ssh_user: dba, ssh_keys: ["+alice+"]}").Apply(t, "db1", Name, newMachineWithAdmin(), false)
	if err == nil || !strings.Contains(err.Error(), `no user "dba"`) {
		t.Error(err)
	}
}

func TestKeysThatWouldLockEverybodyOutAreRefused(t *testing.T) {
	for section, want := range map[string]string{
		"ssh_keys: []":                             "never removes the last key",
		"ssh_keys: [" + keyPrefix + "]":            "is not one public key",
		`ssh_keys: ["` + alice + `\n` + bob + `"]`: "is not one public key",
	} {
		if got := fmt.Sprint(newInventory(section).Validate(t, "db1", Name)); !strings.Contains(got, want) {
			t.Errorf("%s: %q", section, got)
		}
	}
}
