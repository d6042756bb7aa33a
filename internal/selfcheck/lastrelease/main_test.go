package lastrelease

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/command"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner/worker"
)

// TestMain is pgrun if it is called by that name.
func TestMain(m *testing.M) {
	if os.Args[0] == "pgrun" {
		self := worker.Hook(roles.Registry())
		os.Exit(command.Main(self, roles.Registry(), os.Args))
	}
	os.Exit(m.Run())
}

// runPgrun runs today's command line in dir, without the user's settings and credentials.
func runPgrun(t *testing.T, dir string, args ...string) (output string, err error) {
	t.Helper()
	self, err := os.Executable()
	must(t, err)
	cmd := exec.CommandContext(t.Context(), self, args...)
	cmd.Args[0], cmd.Dir, cmd.Env = "pgrun", dir, []string{"HOME=" + dir, "PGRUN_TRUST_FILES=1"}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func wantAccepted(t *testing.T, dir string, args ...string) string {
	t.Helper()
	output, err := runPgrun(t, dir, args...)
	if err != nil {
		t.Errorf("pgrun %s: %v\n%s", strings.Join(args, " "), err, output)
	}
	return output
}

var fileTag = regexp.MustCompile(`!file ([\w./-]+)`)

// writeProject writes files into a new directory, with the secrets and certificates that they refer to.
func writeProject(t *testing.T, files map[string]string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	write := func(name, text string) {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	for name, text := range files {
		write(name, text)
		for _, match := range fileTag.FindAllStringSubmatch(text, -1) {
			switch path := match[1]; filepath.Ext(path) {
			case ".crt":
				certificate, key, err := pki.NewAuthority(path)
				must(t, err)
				parent, base := filepath.Split(strings.TrimSuffix(path, ".crt"))
				write(path, string(certificate))
				write(filepath.Join(parent, "secrets", base+".key"), string(key))
			case ".key": // written with its certificate
			default:
				write(path, "the secret in "+path+"\n")
			}
		}
	}
	return dir
}
