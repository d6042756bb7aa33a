package ssh

import (
	"encoding/base64"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/inputfile/inputtest"
	"github.com/pgrun/pgrun/internal/run/openssh"
)

// Newer versions of OpenSSH add keys of a kind that pgrun does not know. That
// is no reason for a warning.
func TestKnownHostsOfNewerKinds(t *testing.T) {
	const kind = "ssh-newer@example.com"
	key := ssh.Marshal(struct{ Kind, Key string }{kind, "public"})
	newer := "10.0.0.1 " + kind + " " + base64.StdEncoding.EncodeToString(key)
	cases := map[string]string{
		newer:                        "",
		newer + " root@db1":          "",
		"nonsense nonsense nonsense": "known_hosts:1: ignored",
		"10.0.0.1 ssh-mldsa44-ed25519 AAAAbroken": "known_hosts:1: ignored",
	}
	for line, want := range cases {
		var warnings []string
		left, err := blankInvalidLines("known_hosts", []byte(line+"\n# end\n"),
			func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) })
		if err != nil || string(left) != "\n# end\n" {
			t.Errorf("%s: left %q, %v", line, left, err)
		}
		if got := strings.Join(warnings, "\n"); want == "" && got != "" || !strings.HasPrefix(got, want) {
			t.Errorf("%s: %q", line, got)
		}
	}
}

// Known hosts do not wait for the lock. A new host times out with an error that names the lock.
func TestKnownHostsThatAnotherProgramKeepsLocked(t *testing.T) {
	s, twin := newServer(t), newServer(t)
	file := s.known(s.hostKey.PublicKey())
	d := s.dialer(func(o *Options, _ *openssh.Machine, l *limits) {
		o.KnownHostsFiles, o.AcceptNewHostKeys = []string{file}, true
		l.lock = 300 * time.Millisecond
	})
	other, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if err := unix.Flock(int(other.Fd()), unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	waits := make(chan error, 2)
	for range 2 {
		go func() {
			client, err := d.Open(t.Context(), twin.connection(), "db2")
			if err == nil {
				client.Close()
			}
			waits <- err
		}()
	}
	s.open(d)
	for range 2 {
		wantError(t, <-waits, advice.KindUnreachable, file, "another program keeps it locked")
	}
	if err := unix.Flock(int(other.Fd()), unix.LOCK_UN); err != nil {
		t.Fatal(err)
	}
	client, err := s.dialer(func(o *Options, _ *openssh.Machine, _ *limits) {
		o.KnownHostsFiles, o.AcceptNewHostKeys = []string{file}, true
	}).Open(t.Context(), twin.connection(), "db2")
	if err != nil {
		t.Fatal(err)
	}
	client.Close()
}

func TestKnownHostsAsEditorsSaveThem(t *testing.T) {
	s := newServer(t)
	file := s.known(s.hostKey.PublicKey())
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for name, saved := range inputtest.Forms(string(text)) {
		if err := os.WriteFile(file, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		d := s.dialer(func(o *Options, _ *openssh.Machine, _ *limits) { o.KnownHostsFiles = []string{file} })
		client, err := d.Open(t.Context(), s.connection(), "db1")
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		client.Close()
		if err := checkKnownHostsFile(file); (err != nil) != strings.HasPrefix(name, "UTF-16") {
			t.Errorf("%s: adding a key: %v", name, err)
		}
	}
}
