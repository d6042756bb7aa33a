package config_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
)

const certificate = "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n"

// A Text is known on the controller and on the host, wherever it was written.
func TestText(t *testing.T) {
	for name, c := range map[string]struct{ written, want, problem string }{
		"here":        {`"a text"`, "a text", ""},
		"in a file":   {"!file ca.crt", strings.TrimSpace(certificate), ""},
		"no file":     {"!file gone.crt", "", "gone.crt: there is no such file"},
		"by !env":     {"!env HOME", "", "!env is for secrets"},
		"not a text":  {"[a]", "", "a string is expected, not a list"},
		"a wrong tag": {"!fiel ca.crt", "", "an unknown tag"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := writeFiles(t, map[string]string{"i.yml": "ca: " + c.written + "\n", "ca.crt": certificate})
			var files config.Files
			var problems config.Problems
			n := files.Load(filepath.Join(dir, "i.yml"), &problems)
			var here, there struct {
				CA config.Text `yaml:"ca"`
			}
			config.Decode(&files, n, &here, "", &problems)
			err := problems.Err()
			if c.problem != "" {
				if err == nil || !strings.Contains(err.Error(), c.problem) {
					t.Errorf("problem %v, want %q", err, c.problem)
				}
				return
			}
			clear, err := files.Resolve(t.Context(), n, "")
			if err != nil {
				t.Fatal(err)
			}
			sent, err := config.Encode(clear)
			if err != nil {
				t.Fatal(err)
			}
			if err := config.DecodeText(sent, &there); err != nil || string(here.CA) != c.want || there != here {
				t.Errorf("here %q, there %q, want %q: %v", here.CA, there.CA, c.want, err)
			}
		})
	}
}

// A certificate is meant to be read by everybody, a key is not.
func TestReadableCertificateIsNoSecret(t *testing.T) {
	dir := writeFiles(t, map[string]string{"i.yml": "ca: !file ca.crt\nkey: !file both.pem\n", "ca.crt": certificate,
		"both.pem": certificate + "-----BEGIN PRIVATE KEY-----\n"})
	// A test's directory is private, and so are the files in it.
	for path, mode := range map[string]os.FileMode{filepath.Dir(dir): 0o755, dir: 0o755, dir + "/ca.crt": 0o644,
		dir + "/both.pem": 0o644} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
	}
	var files config.Files
	var problems config.Problems
	files.Load(filepath.Join(dir, "i.yml"), &problems)
	files.CheckTrust(config.NewTrust(), func(string) bool { return true }, &problems)
	if w := problems.Warnings(); len(w) != 1 || !strings.Contains(w[0].String(), "both.pem") {
		t.Errorf("warnings %v", w)
	}
}
