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

// Secrets returns all passwords of the lab, by name.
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

// WantNoSecrets fails the test if the output, including diffs, contains a secret.
func (r Result) WantNoSecrets(t *testing.T, secrets map[string]string) {
	t.Helper()
	for name, secret := range secrets {
		if strings.Contains(r.Stdout+r.Stderr, secret) {
			t.Errorf("the password %s is in the output", name)
		}
	}
}

// Eavesdrop polls the command lines of all processes on this machine, which includes all lab hosts. stop ends the
// polling and returns the command lines that contained a secret, with its name in place of its value.
func Eavesdrop(t *testing.T, secrets map[string]string) (stop func() []string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	leaks := make(chan []string)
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
		leaks <- all
	}()
	return func() []string { cancel(); return <-leaks }
}

func scanCommandLines(secrets map[string]string, seen map[string]bool) {
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline") // the pattern is valid
	for _, file := range files {
		argv, err := os.ReadFile(file)
		if err != nil {
			continue // the process has exited
		}
		for name, secret := range secrets {
			if bytes.Contains(argv, []byte(secret)) {
				shown := strings.ReplaceAll(strings.ReplaceAll(string(argv), secret, "<"+name+">"), "\x00", " ")
				seen[shown] = true
			}
		}
	}
}
