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
	d := newDesk(t, c)
	deb := debIn(t, dist)
	d.bring(t, deb)
	harness.Exec(t, d.Host, "dpkg", "--install", "/opt/"+filepath.Base(deb))

	t.Run("builds a cluster", func(t *testing.T) {
		if len(d.site(t, "pgrun").Want(t, 0).Changes()) == 0 {
			t.Error("the first run changed nothing")
		}
		if got := harness.SQL(t, c.Leader(t), "select datname from pg_database where datname = 'app'"); got != "app" {
			t.Errorf("the application's database is %q", got)
		}
		d.site(t, "pgrun").WantUnchanged(t, 2)
	})
	t.Run("dynamic binary", d.dynamicBinary)
	harness.Exec(t, d.Host, "apt-get", "update")
	harness.Exec(t, d.Host, "apt-get", "install", "--yes", "--no-install-recommends",
		"man-db", "bash-completion", "zsh", "fish", "bsdutils")
	t.Run("man page", d.manPage)
	t.Run("completion", d.completion)
	t.Run("removal", func(t *testing.T) {
		harness.Exec(t, d.Host, "apt-get", "remove", "--yes", "pgrun")
		if left := harness.Exec(t, d.Host, "find", "/usr", "/etc", "/var/lib", "-name", "*pgrun*"); left != "" {
			t.Errorf("left behind:\n%s", left)
		}
	})
}

// desk is the operator's machine. The lab's user has the inventory there, at the path that it has here.
type desk struct {
	*lab.Host
	dir string
}

func newDesk(t *testing.T, c *harness.Cluster) desk {
	t.Helper()
	d := desk{c.Host("desk"), c.Dir}
	if err := d.Copy(t.Context(), c.Dir, d.dir); err != nil {
		t.Fatal(err)
	}
	harness.Exec(t, d.Host, "sed", "--in-place", "/^    desk:/d", c.Inventory())
	harness.Exec(t, d.Host, "chown", "--recursive", lab.User+":", d.dir)
	return d
}

// bring copies a file to /opt.
func (d desk) bring(t *testing.T, path string) {
	t.Helper()
	if err := d.Copy(t.Context(), filepath.Dir(path), "/opt", filepath.Base(path)); err != nil {
		t.Fatal(err)
	}
}

// shell runs a script as the lab's user, in the inventory's folder.
func (d desk) shell(t *testing.T, stdin, script string) string {
	t.Helper()
	out, err := d.Feed(t.Context(), strings.NewReader(stdin),
		"runuser", "--user", lab.User, "--", "env", "--chdir", d.dir, "TERM=vt100", "sh", "-c", script)
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

// site runs site.yml with a pgrun of the desk.
func (d desk) site(t *testing.T, program string) harness.Result {
	t.Helper()
	var r harness.Result
	if _, err := fmt.Sscan(d.shell(t, "", program+" site.yml --output json >out 2>err; echo $?"), &r.Code); err != nil {
		t.Fatal(err)
	}
	r.Stdout, r.Stderr = d.shell(t, "", "cat out"), d.shell(t, "", "cat err")
	for line := range strings.Lines(r.Stdout) {
		var e harness.Event
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		r.Events = append(r.Events, e)
	}
	return r
}

// dynamicBinary runs a pgrun whose loader only the desk has.
func (d desk) dynamicBinary(t *testing.T) {
	const loader = "/opt/loader.so"
	path := filepath.Join(t.TempDir(), "dynamic")
	// As a flag of the linker alone, pie needs no package to be compiled again.
	harness.RunCommand(t, harness.RepoPath(t), "env", "CGO_ENABLED=0", "go", "build", "-ldflags",
		"-s -w -buildmode pie -I "+loader, "-o", path)
	d.bring(t, path)
	harness.Exec(t, d.Host, "sh", "-c", "ln -s /usr/lib/*-linux-gnu/ld-linux-*.so.? "+loader)
	// A shell starts the worker after the upload, and sudo does once it is there.
	for _, start := range []string{"uploaded", "cached"} {
		said := d.site(t, "/opt/dynamic").Want(t, 2).Stdout
		for _, want := range []string{"/opt/dynamic is linked dynamically", loader, "CGO_ENABLED=0 go install"} {
			if !strings.Contains(said, want) {
				t.Errorf("%s: no word of %q:\n%s", start, want, said)
			}
		}
	}
}

func (d desk) manPage(t *testing.T) {
	page := d.shell(t, "", "man --warnings=w pgrun 2>err")
	for _, want := range []string{"--limit PATTERN", "pgrun drill --kill", "EXIT STATUS", "FILES", "EXAMPLES"} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in:\n%s", want, page)
		}
	}
	if warnings := d.shell(t, "", "cat err"); warnings != "" {
		t.Errorf("man warns:\n%s", warnings)
	}
}

// completion presses Tab on a terminal, and then has the shell write down the line.
func (d desk) completion(t *testing.T) {
	d.shell(t, "autoload -U compinit; compinit; bindkey -e\n", "cat >~/.zshrc")
	// With that folder, fish does not begin to read all man pages in the background.
	d.shell(t, "", "mkdir -p ~/.cache/fish/generated_completions ~/.local/share/fish/generated_completions")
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
		screen := d.shell(t, keys+"exit\n", "rm -f lines; timeout 120 script -qec '"+shell+" -i' /dev/null")
		if got := d.shell(t, "", "cat lines"); got != want {
			t.Errorf("%s completed:\n%swant:\n%sthe terminal got %q", shell, got, want, screen)
		}
	}
}
