package ssh

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/run/openssh"
)

const sudoPassword = `it's $HOME \ and more`

// askingSudo prints the lecture and prompts up to three times. It records each try in ~/tries.
const askingSudo = `
if [ "$1" = -n ]; then echo "sudo: a password is required" >&2; exit 1; fi
prompt=$(echo "$3" | sed s/%%/%/); shift 4
echo "Denken Sie nach, bevor Sie tippen." >&2
for try in 1 2 3; do
 printf %s "$prompt" >&2
 IFS= read -r given || exit 1
 echo try >>"$HOME/tries"
 if [ "$given" = "$(cat "$HOME/password")" ]; then exec "$@"; fi
 echo "Das hat nicht funktioniert." >&2
done
exit 1`

func serverWithSudo(t *testing.T, script string) *server {
	t.Helper()
	s := newServer(t)
	s.program("sudo", script)
	if err := os.WriteFile(filepath.Join(s.home, "password"), []byte(sudoPassword), 0o600); err != nil {
		t.Fatal(err)
	}
	return s
}

func withPassword(password string) func(*Options, *openssh.Machine, *limits) {
	return func(o *Options, _ *openssh.Machine, _ *limits) { o.BecomePassword = config.NewSecret(password) }
}

// talk fails if the worker reads the password before its first line.
func TestPasswordReachesOnlySudo(t *testing.T) {
	for name, script := range map[string]string{
		"asks":     askingSudo,
		"NOPASSWD": `shift 4; exec "$@"`,
		"echoes":   `echo "+ sudo $3" >&2; sleep 0.1; shift 4; exec "$@"`,
	} {
		t.Run(name, func(t *testing.T) {
			s := serverWithSudo(t, script)
			client, binary := s.open(s.dialer(withPassword(sudoPassword))), workerBinary(t, echoWorker)
			echoAndClose(t, startWorker(t, client, binary))
			before := len(s.commands())
			stream := startWorker(t, client, binary)
			echoAndClose(t, stream)
			if n := len(s.commands()) - before; n != 1 {
				t.Errorf("a cached worker took %d commands, want 1", n)
			}
			if strings.Contains(strings.Join(s.commands(), ""), "and more") {
				t.Error("the password is in a command")
			}
			if strings.Contains(stream.Stderr(), "Denken") {
				t.Errorf("the lecture would be shown with a failure of the worker: %s", stream.Stderr())
			}
		})
	}
}

func TestWrongPasswordIsTriedOnce(t *testing.T) {
	oneTry := strings.NewReplacer("1 2 3", "1", "Das hat nicht funktioniert.", "sudo: 1 incorrect password attempt")
	for name, c := range map[string]struct {
		script string
		cached bool
	}{
		"first contact":  {askingSudo, false},
		"later":          {askingSudo, true},
		"passwd_tries=1": {oneTry.Replace(askingSudo), false},
	} {
		t.Run(name, func(t *testing.T) {
			s := serverWithSudo(t, `shift 4; exec "$@"`)
			d, binary := s.dialer(withPassword("wrong")), workerBinary(t, echoWorker)
			if c.cached {
				echoAndClose(t, startWorker(t, s.open(d), binary))
			}
			s.program("sudo", c.script)
			for range 2 { // as status --watch does
				_, err := s.open(d).StartWorker(t.Context(), binary, []string{"worker"})
				output := wantError(t, err, advice.KindFailed, "incorrect password", "-K")
				if strings.Contains(output.Error(), "127.") {
					t.Errorf("it cannot be said once for all hosts: %v", output)
				}
			}
			if tries, _ := os.ReadFile(filepath.Join(s.home, "tries")); string(tries) != "try\n" {
				t.Errorf("tries: %q", tries)
			}
		})
	}
}

func TestWhichPasswordCounts(t *testing.T) {
	no := false
	for name, c := range map[string]struct {
		flag, variable string
		become         *bool
		failure        string
	}{
		"the variable beats the flag": {flag: "wrong", variable: sudoPassword},
		"become is off":               {flag: sudoPassword, become: &no},
		"wrong, and become is off":    {flag: "wrong", become: &no, failure: "incorrect password"},
		"none":                        {failure: "add -K"},
		"two lines":                   {variable: sudoPassword + "\nmore", failure: "several lines"},
	} {
		t.Run(name, func(t *testing.T) {
			s := serverWithSudo(t, askingSudo)
			d, connection := s.dialer(withPassword(c.flag)), s.connection()
			connection.Become, connection.BecomePassword = c.become, config.NewSecret(c.variable)
			client, err := d.Open(t.Context(), connection, "db1")
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			binary := workerBinary(t, echoWorker)
			if c.failure != "" {
				_, err := client.StartWorker(t.Context(), binary, []string{"worker"})
				wantError(t, err, advice.KindFailed, c.failure)
				return
			}
			if hello := echoAndClose(t, startWorker(t, client, binary)); !strings.Contains(hello, d.roots[0]) {
				t.Errorf("not started through sudo: %s", hello)
			}
		})
	}
}
