package ssh

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
)

func TestLocalWorker(t *testing.T) {
	no := false
	for name, c := range map[string]struct {
		sudo, password string
		become         *bool
		failure        string
	}{
		"NOPASSWD":                    {sudo: `[ "$1" = -n ] && shift 2 && exec "$@"`},
		"NOPASSWD, with a password":   {sudo: `shift 4; exec "$@"`, password: sudoPassword},
		"the right password":          {sudo: askingSudo, password: sudoPassword},
		"a wrong password":            {sudo: askingSudo, password: "wrong", failure: "incorrect password"},
		"no password":                 {sudo: askingSudo, failure: "add -K"},
		"no rule":                     {sudo: `echo "dba is not in the sudoers file" >&2; exit 1`, failure: "needs root"},
		"no sudo":                     {failure: "sudo is not installed"},
		"no password, but not needed": {sudo: askingSudo, become: &no},
	} {
		t.Run(name, func(t *testing.T) {
			home, binary := t.TempDir(), workerBinary(t, echoWorker)
			t.Setenv("HOME", home)
			t.Setenv("PATH", home)
			if c.sudo != "" {
				script := "#!/bin/sh\n" + c.sudo + "\n"
				t.Setenv("PATH", home+":/usr/bin:/bin")
				for name, text := range map[string]string{"sudo": script, "password": sudoPassword} {
					if err := os.WriteFile(filepath.Join(home, name), []byte(text), 0o700); err != nil {
						t.Fatal(err)
					}
				}
			}
			d := newDialer(Options{BecomePassword: config.NewSecret(c.password)}, emptyMachine(t), defaultLimits())
			client, err := d.Open(t.Context(), inventory.Connection{Local: true, Become: c.become}, "db1")
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			stream, err := client.StartWorker(t.Context(), binary, []string{"worker"})
			if c.failure != "" {
				wantError(t, err, advice.KindFailed, c.failure)
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if hello := echoAndClose(t, stream); !strings.HasSuffix(hello, "/pgrun worker") {
				t.Errorf("the worker said %q", hello)
			}
		})
	}
}
