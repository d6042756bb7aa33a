//go:build integration

package ansible

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const loginPassword = `open 'sesame' $5 %p`

// TestSudoPassword uses two hosts on which sudo requires a password. They are in no group, so that runs are short.
func TestSudoPassword(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "sudo", Hosts: []string{"one", "two"}})
	for _, h := range c.Hosts {
		requireSudoPassword(t, h)
	}
	right, wrong, log := filepath.Join(c.Dir, "right"), filepath.Join(c.Dir, "wrong"), filepath.Join(c.Dir, "log")
	harness.WriteFile(t, right, loginPassword+"\n")
	harness.WriteFile(t, wrong, "not this one\n")
	variable := filepath.Join(c.Dir, "variable.yml")
	harness.WriteFile(t, variable, "ansible_become_password: !file "+right+"\n")
	// This records the arguments and the environment of every process while the worker runs.
	look := []string{"exec", "all", "-i", c.Inventory(), "--log-file", log, "-b", "-m", "shell", "-a",
		"cat /proc/[0-9]*/cmdline /proc/[0-9]*/environ >>/root/seen 2>/dev/null; id -un"}
	run := func(args ...string) harness.Result {
		t.Helper()
		r := harness.Run(t, append(args, look...)...)
		r.WantNoSecrets(t, map[string]string{"of the login": loginPassword})
		return r
	}
	const asRoot = "one, two | changed\nroot\n"

	run().Want(t, 2).WantOutput(t, "one, two | failed").WantOutput(t, "add -K")
	r := run("--become-password-file", wrong, "-v").Want(t, 2)
	if n := strings.Count(r.Stdout+r.Stderr, "incorrect password"); n != 1 {
		t.Errorf("reported %d times:\n%s%s", n, r.Stdout, r.Stderr)
	}
	for _, h := range c.Hosts {
		if n := harness.Exec(t, h, "grep", "-c", "^try", "/root/tries"); n != "1" {
			t.Errorf("%s: the wrong password was tried %s times", h.Name, n)
		}
	}
	run("--become-password-file", right).Want(t, 0).WantOutput(t, asRoot) // the first contact
	run("--become-password-file", wrong, "-e", "@"+variable).Want(t, 0).WantOutput(t, asRoot)
	typePassword(t, append([]string{"-K"}, look...)).Want(t, 0).WantOutput(t, asRoot)

	harness.Exec(t, c.Hosts[1], "sh", "-c", "echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin")
	run("--become-password-file", right).Want(t, 0).WantOutput(t, asRoot)
	harness.Run(t, "exec", "all", "-i", c.Inventory(), "-e", "@"+variable, "-e", "ansible_become=false", "-a", "id -un").
		Want(t, 0).WantOutput(t, "one, two | changed\nadmin\n")

	text, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(text), "sesame") {
		t.Error("the password is in the log file")
	}
	for _, h := range c.Hosts {
		harness.Exec(t, h, "grep", "-aq", "/var/lib/pgrun/bin/", "/root/seen")
		const search = "journalctl --no-pager >/root/journal; grep -rls sesame /root /home /tmp /var/log /run/pgrun; true"
		if files := harness.Exec(t, h, "sh", "-c", search); files != "" {
			t.Errorf("%s: the password is in %s", h.Name, files)
		}
	}
}

// requireSudoPassword makes sudo show its lecture and prompt for a password, and logs each attempt in /root/tries.
func requireSudoPassword(t *testing.T, h *lab.Host) {
	t.Helper()
	const script = `set -e; chpasswd
printf 'Defaults use_pty, lecture=always, timestamp_timeout=0\nadmin ALL=(ALL) ALL\n' >/etc/sudoers.d/admin
printf '#!/bin/sh\nif [ "$(wc -c)" -gt 1 ]; then echo try >>/root/tries; fi\n' >/usr/local/bin/count
chmod 755 /usr/local/bin/count
sed -i '/common-auth/i auth optional pam_exec.so seteuid expose_authtok /usr/local/bin/count' /etc/pam.d/sudo`
	if out, err := h.Feed(t.Context(), strings.NewReader("admin:"+loginPassword+"\n"), "sh", "-c", script); err != nil {
		t.Fatalf("%s: %v: %s", h.Name, err, out)
	}
}

// typePassword runs pgrun on a pseudo-terminal, and types the password at its prompt.
func typePassword(t *testing.T, args []string) harness.Result {
	t.Helper()
	keyboard, terminal := openTerminal(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	p := harness.Prepare(ctx, t, args...)
	p.Cmd.Stdin, p.Cmd.SysProcAttr = terminal, &syscall.SysProcAttr{Setsid: true, Setctty: true}
	p.Start(t)
	harness.Eventually(t, 20*time.Second, func(context.Context) error {
		mode, err := unix.IoctlGetTermios(int(terminal.Fd()), unix.TCGETS)
		if err != nil {
			return err
		}
		if mode.Lflag&unix.ECHO != 0 {
			return fmt.Errorf("the terminal of process %d echoes", p.Cmd.Process.Pid)
		}
		return nil
	})
	if _, err := io.WriteString(keyboard, loginPassword+"\n"); err != nil {
		t.Fatal(err)
	}
	if screen, _ := bufio.NewReader(keyboard).ReadString('\n'); screen != "BECOME password: \r\n" {
		t.Errorf("the terminal shows %q", screen)
	}
	return p.Wait(t)
}

func openTerminal(t *testing.T) (keyboard, terminal *os.File) {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = keyboard.Close() })
	if err := unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = terminal.Close() })
	return keyboard, terminal
}
