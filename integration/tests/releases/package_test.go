//go:build integration

package releases

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestPackage installs the .deb on a bare host, and uses it there as an operator would.
func TestPackage(t *testing.T) {
	t.Parallel()
	dist := filepath.Join(t.TempDir(), "dist")
	harness.RunCommand(t, harness.RepoPath(t), "make", "release", "ARCHES="+runtime.GOARCH, "MAC_ARCHES=", "DIST="+dist)
	c := harness.StartLab(t, lab.Config{Name: "package", Bare: true, Hosts: []string{"db1", "lb1", "desk"}})
	d := newWorkstation(t, c)
	deb := debIn(t, dist)
	d.copyToOpt(t, deb)
	harness.Exec(t, d.Host, "dpkg", "--install", "/opt/"+filepath.Base(deb))

	t.Run("builds a cluster", func(t *testing.T) {
		if len(d.runSite(t, "pgrun").Want(t, 0).Changes()) == 0 {
			t.Error("the first run changed nothing")
		}
		if got := harness.SQL(t, c.Leader(t), "select datname from pg_database where datname = 'app'"); got != "app" {
			t.Errorf("the application's database is %q", got)
		}
		d.runSite(t, "pgrun").WantUnchanged(t, 2)
	})
	t.Run("dynamic binary", d.checkDynamicBinary)
	harness.Exec(t, d.Host, "apt-get", "update")
	harness.Exec(t, d.Host, "apt-get", "install", "--yes", "--no-install-recommends",
		"man-db", "bash-completion", "zsh", "fish", "bsdutils")
	t.Run("man page", d.checkManPage)
	t.Run("completion", d.checkCompletion)
	t.Run("removal", func(t *testing.T) {
		harness.Exec(t, d.Host, "apt-get", "remove", "--yes", "pgrun")
		if left := harness.Exec(t, d.Host, "find", "/usr", "/etc", "/var/lib", "-name", "*pgrun*"); left != "" {
			t.Errorf("left behind:\n%s", left)
		}
	})
}

// workstation is the operator's machine. It has a copy of the inventory, owned by the lab's user, at the same path as
// on this machine.
type workstation struct {
	*lab.Host
	dir string
}

func newWorkstation(t *testing.T, c *harness.Cluster) workstation {
	t.Helper()
	d := workstation{c.Host("desk"), c.Dir}
	if err := d.Copy(t.Context(), c.Dir, d.dir); err != nil {
		t.Fatal(err)
	}
	harness.Exec(t, d.Host, "sed", "--in-place", "/^    desk:/d", c.Inventory())
	harness.Exec(t, d.Host, "chown", "--recursive", lab.User+":", d.dir)
	return d
}

// copyToOpt copies a local file to /opt on the workstation.
func (d workstation) copyToOpt(t *testing.T, path string) {
	t.Helper()
	if err := d.Copy(t.Context(), filepath.Dir(path), "/opt", filepath.Base(path)); err != nil {
		t.Fatal(err)
	}
}

// runShell runs a script as the lab's user, in the inventory's directory.
func (d workstation) runShell(t *testing.T, stdin, script string) string {
	t.Helper()
	out, err := d.Feed(t.Context(), strings.NewReader(stdin),
		"runuser", "--user", lab.User, "--", "env", "--chdir", d.dir, "TERM=vt100", "sh", "-c", script)
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

// runSite runs site.yml with the given pgrun binary on the workstation.
func (d workstation) runSite(t *testing.T, program string) harness.Result {
	t.Helper()
	var r harness.Result
	if _, err := fmt.Sscan(d.runShell(t, "", program+" site.yml --output json >out 2>err; echo $?"), &r.Code); err != nil {
		t.Fatal(err)
	}
	r.Stdout, r.Stderr = d.runShell(t, "", "cat out"), d.runShell(t, "", "cat err")
	for line := range strings.Lines(r.Stdout) {
		var e harness.Event
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		r.Events = append(r.Events, e)
	}
	return r
}

// checkDynamicBinary checks the error for a dynamically linked pgrun whose loader exists only on the workstation.
func (d workstation) checkDynamicBinary(t *testing.T) {
	const loader = "/opt/loader.so"
	path := filepath.Join(t.TempDir(), "dynamic")
	// Passing pie to the linker alone avoids recompiling any package.
	harness.RunCommand(t, harness.RepoPath(t), "env", "CGO_ENABLED=0", "go", "build", "-ldflags",
		"-s -w -buildmode pie -I "+loader, "-o", path)
	d.copyToOpt(t, path)
	harness.Exec(t, d.Host, "sh", "-c", "ln -s /usr/lib/*-linux-gnu/ld-linux-*.so.? "+loader)
	// After an upload a shell starts the worker; once the binary is cached, sudo does.
	for _, start := range []string{"uploaded", "cached"} {
		output := d.runSite(t, "/opt/dynamic").Want(t, 2).Stdout
		for _, want := range []string{"/opt/dynamic is linked dynamically", loader, "CGO_ENABLED=0 go install"} {
			if !strings.Contains(output, want) {
				t.Errorf("%s: the output lacks %q:\n%s", start, want, output)
			}
		}
	}
}

func (d workstation) checkManPage(t *testing.T) {
	page := d.runShell(t, "", "man --warnings=w pgrun 2>err")
	for _, want := range []string{"--limit PATTERN", "pgrun drill --kill", "EXIT STATUS", "FILES", "EXAMPLES"} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in:\n%s", want, page)
		}
	}
	if warnings := d.runShell(t, "", "cat err"); warnings != "" {
		t.Errorf("man warns:\n%s", warnings)
	}
}

// checkCompletion presses Tab in a terminal, and has the shell write each completed line to a file.
func (d workstation) checkCompletion(t *testing.T) {
	d.runShell(t, "autoload -U compinit; compinit; bindkey -e\n", "cat >~/.zshrc")
	// If these directories exist, fish does not start parsing all man pages in the background.
	d.runShell(t, "", "mkdir -p ~/.cache/fish/generated_completions ~/.local/share/fish/generated_completions")
	const home = "\x01" // ^A
	var keys, want string
	for _, line := range [][2]string{
		{"stat\t--dr\t--output j\t", "status --drift --output json"},
		{"-l db1,ba\tswitc\t-e t\td\t", "-l db1,balancers switchover.yml -e to=db1"},
		{"site.yml --limit=db1:l\t-i inv\t", "site.yml --limit=db1:lb1 -i inventory.yml"},
		{"role patr\t", "role patroni"},
	} {
		keys += "pgrun " + line[0] + home + "echo >>lines \n"
		want += "pgrun " + line[1] + "\n"
	}
	for _, shell := range []string{"bash", "zsh", "fish"} {
		screen := d.runShell(t, keys+"exit\n", "rm -f lines; timeout 120 script -qec '"+shell+" -i' /dev/null")
		if got := d.runShell(t, "", "cat lines"); got != want {
			t.Errorf("%s completed:\n%swant:\n%sthe terminal got %q", shell, got, want, screen)
		}
	}
}
