//go:build integration || bench

package harness

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Secrets are all passwords of the lab, by name.
func (c *Cluster) Secrets(t *testing.T) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, name := range []string{"superuser", "replication", "rewind", "restapi", "app", "haproxy"} {
		secret, err := c.Secret(name)
		if err != nil {
			t.Fatal(err)
		}
		all[name] = secret
	}
	return all
}

// WantNoSecrets ends the test if the run said a secret, diffs and all.
func (r Result) WantNoSecrets(t *testing.T, secrets map[string]string) {
	t.Helper()
	for name, secret := range secrets {
		if strings.Contains(r.Stdout+r.Stderr, secret) {
			t.Errorf("the password %s is in the output", name)
		}
	}
}

// Eavesdrop looks at the argv of everything that runs on this machine, so on all hosts, until it is told to stop; then
// it names the secrets that it saw, each with the command.
func Eavesdrop(t *testing.T, secrets map[string]string) (stop func() []string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	heard := make(chan []string)
	go func() {
		seen := map[string]bool{}
		tick := time.NewTicker(500 * time.Millisecond)
		defer tick.Stop()
		for ctx.Err() == nil {
			scanCommandLines(secrets, seen)
			select {
			case <-ctx.Done():
			case <-tick.C:
			}
		}
		var all []string
		for what := range seen {
			all = append(all, what)
		}
		heard <- all
	}()
	return func() []string { cancel(); return <-heard }
}

func scanCommandLines(secrets map[string]string, seen map[string]bool) {
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline") // the pattern is right
	for _, file := range files {
		argv, err := os.ReadFile(file)
		if err != nil {
			continue // ended since
		}
		for name, secret := range secrets {
			if bytes.Contains(argv, []byte(secret)) {
				shown := strings.ReplaceAll(strings.ReplaceAll(string(argv), secret, "<"+name+">"), "\x00", " ")
				seen[shown] = true
			}
		}
	}
}
