package ssh

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/run/openssh"
	"github.com/pgrun/pgrun/inventory"
)

// relay is a ProxyCommand's script that connects to the test's server.
const relay = `exec 3<>"/dev/tcp/$1/$2"; cat <&3 & exec cat >&3`

// byCommand returns a connection through a script of bash, and the IDs of the processes that ran it.
func byCommand(t *testing.T, s *server, script string) (inventory.Connection, func() []int) {
	t.Helper()
	t.Setenv("SHELL", "/bin/sh")
	file := filepath.Join(t.TempDir(), "proxy")
	if err := os.WriteFile(file, []byte(`echo $$ >>"$0.pid"; `+script), 0o600); err != nil {
		t.Fatal(err)
	}
	c := s.connection()
	c.CommonArgs = []string{"-o", "ProxyCommand=bash " + file + " %h %p"}
	return c, func() (ids []int) {
		text, _ := os.ReadFile(file + ".pid")
		for _, word := range strings.Fields(string(text)) {
			id, _ := strconv.Atoi(word)
			ids = append(ids, id)
		}
		return ids
	}
}

// wantReaped fails unless the command ran once, and is not even a zombie.
func wantReaped(t *testing.T, ids []int) {
	t.Helper()
	if len(ids) != 1 {
		t.Fatalf("the command ran %d times", len(ids))
	}
	if err := syscall.Kill(ids[0], 0); !errors.Is(err, syscall.ESRCH) {
		t.Errorf("the command is still there: %v", err)
	}
}

func TestProxyCommandIsTheConnection(t *testing.T) {
	s := newServer(t)
	c, ids := byCommand(t, s, relay)
	client, err := s.dialer().Open(t.Context(), c, "db1")
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := client.conn.SendRequest("keepalive@openssh.com", true, nil); err != nil {
		t.Error(err)
	}
	client.Close()
	wantReaped(t, ids())
}

func TestHostKeyIsCheckedBehindAProxyCommand(t *testing.T) {
	s := newServer(t)
	other, _ := newSigner(t)
	c, ids := byCommand(t, s, relay)
	file := s.known(other.PublicKey())
	d := s.dialer(func(o *Options, _ *openssh.Machine, _ *limits) { o.KnownHostsFiles = []string{file} })
	wantError(t, openError(t, d, c), advice.KindUnreachable, "ssh-keygen -R")
	wantReaped(t, ids())
}

func TestProxyCommandThatFails(t *testing.T) {
	s := newServer(t)
	c, ids := byCommand(t, s, `echo "TargetNotConnected: $1" >&2; exit 254`)
	wantError(t, openError(t, s.dialer(), c), advice.KindUnreachable,
		"exited with code 254: TargetNotConnected: 127.0.0.1")
	wantReaped(t, ids())
	c.CommonArgs = []string{"-o", "ProxyCommand=pgrun-no-such-program"}
	wantError(t, openError(t, s.dialer(), c), advice.KindUnreachable, "exited with code 127", "not found")
}

func TestProxyCommandThatHangsIsKilled(t *testing.T) {
	s := newServer(t)
	c, ids := byCommand(t, s, `trap '' TERM; echo waiting >&2; sleep 60`)
	d := s.dialer(func(_ *Options, _ *openssh.Machine, l *limits) { l.dial, l.handshake = time.Second, time.Second })
	wantError(t, openError(t, d, c), advice.KindUnreachable, "no SSH handshake within 2s, through ProxyCommand", "waiting")
	wantReaped(t, ids())
}

func TestDeadlinesOfAProxyCommand(t *testing.T) {
	c, err := startProxy("sleep 60")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(20 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Write(make([]byte, 4<<20)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("write: %v", err)
	}
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("read: %v", err)
	}
}
