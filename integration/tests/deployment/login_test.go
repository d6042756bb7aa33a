//go:build integration

package deployment

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestLogin tries every kind of failed login on one host. Nothing may be written to the host. It is in no group, so
// that a successful run is short.
func TestLogin(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "login", Hosts: []string{"one"}})
	known := filepath.Join(c.Dir, "known_hosts")
	text, err := os.ReadFile(known)
	if err != nil {
		t.Fatal(err)
	}
	reset := func(text string) { harness.WriteFile(t, known, text) }
	playbook := filepath.Join(c.Dir, "base.yml")
	harness.WriteFile(t, playbook, "- {hosts: all, roles: [{action: apply}]}\n")
	apply := func(t *testing.T, args ...string) harness.Result {
		t.Helper()
		return harness.Run(t, append([]string{playbook, "-i", c.Inventory()}, args...)...)
	}

	t.Run("unknown host key", func(t *testing.T) {
		reset("")
		apply(t).Want(t, harness.ExitUnreachable).WantOutput(t, "SHA256:")
	})
	t.Run("changed host key", func(t *testing.T) {
		other := harness.StartLab(t, lab.Config{Name: "login-other", Hosts: []string{"other"}})
		foreign, err := os.ReadFile(filepath.Join(other.Dir, "known_hosts"))
		if err != nil {
			t.Fatal(err)
		}
		reset(strings.ReplaceAll(string(foreign), other.Hosts[0].Address.String(), c.Hosts[0].Address.String()))
		r := apply(t, "--accept-new-host-keys").Want(t, harness.ExitUnreachable)
		if n := strings.Count(r.Stdout+r.Stderr, "SHA256:"); n < 2 {
			t.Errorf("want both fingerprints, got %d:\n%s%s", n, r.Stdout, r.Stderr)
		}
	})
	t.Run("sudo refused", func(t *testing.T) {
		reset(string(text))
		harness.Exec(t, c.Hosts[0], "mv", "/etc/sudoers.d/admin", "/root/sudoers-admin")
		r := apply(t).WantOutput(t, "sudo")
		harness.Exec(t, c.Hosts[0], "mv", "/root/sudoers-admin", "/etc/sudoers.d/admin")
		if r.Code != 2 && r.Code != harness.ExitUnreachable {
			t.Errorf("exit %d", r.Code)
		}
	})
	if out := harness.Exec(t, c.Hosts[0], "sh", "-c", "ls -d /etc/pgrun /run/pgrun /var/lib/pgrun/bin/* 2>/dev/null || "+
		"true"); out != "" {
		t.Errorf("written by runs that were refused: %s", out)
	}
	t.Run("new host key accepted", func(t *testing.T) {
		reset("")
		apply(t, "--accept-new-host-keys").Want(t, 0)
		apply(t).Want(t, 0)
	})
	t.Run("check writes nothing on a fresh host", func(t *testing.T) {
		fresh := harness.StartLab(t, lab.Config{Name: "login-check", Hosts: []string{"db1"}})
		before := listSystemFiles(t, fresh.Hosts[0])
		r := fresh.Site(t, "--check").Want(t, harness.ExitWouldChange)
		if !r.Recap(t).Check {
			t.Error("the recap does not say that it was a check")
		}
		if after := listSystemFiles(t, fresh.Hosts[0]); after != before {
			t.Errorf("files changed:\n%s\n%s", before, after)
		}
	})
}

// listSystemFiles lists the system's configuration and state files with their modification times. It omits the files of
// pgrun's binary and lock, and the marker that Debian's sudo creates on first use.
func listSystemFiles(t *testing.T, h *lab.Host) string {
	t.Helper()
	return harness.Exec(t, h, "sh", "-c",
		`find /etc /var/lib /usr /opt /home -newer /etc/ssh/ssh_host_rsa_key -type f -not -path '/var/lib/pgrun/bin/*' `+
			`-not -path '/var/lib/systemd/*' -not -name .sudo_as_admin_successful -printf '%p %T@\n' | sort`)
}
