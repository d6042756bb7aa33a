package config

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config/internal/trust"
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/shellwords"
)

// Trust defines whose files pgrun may use. This matters because an inventory can name commands that run as the user,
// and a playbook controls what happens on the hosts.
type Trust struct {
	// Consent explains how to use a rejected file anyway. It is appended to each rejection.
	Consent string

	owners trust.Policy
}

// NewTrust trusts root and the user who runs this program.
func NewTrust() Trust { return Trust{owners: trust.OfThisUser()} }

func (t Trust) policy() trust.Policy {
	t.owners.Consent = t.Consent
	return t.owners
}

// Fault returns a message if an untrusted user could change the file, and "" otherwise. The message says who could, and
// how to prevent it.
func (t Trust) Fault(path string) string { return t.policy().Fault(path) }

// CheckTrust adds a problem for each file that someone other than root or the current user could change. It checks all
// files read so far, as well as the files and programs that provide secrets. A file is exempt if named(path) is true.
// After this call, Decode also checks the program and arguments of each Command.
func (f *Files) CheckTrust(t Trust, named func(path string) bool, p *Problems) {
	f.distrust = func(file string, argv []string) string {
		if named(file) {
			return ""
		}
		return t.faultOfCommand(argv, filepath.Dir(file))
	}
	for _, path := range f.Opened() {
		if named(path) {
			continue
		}
		if fault := t.Fault(path); fault != "" {
			p.Add(Pos{File: path}, "", "is not used, because anyone who can change it could make pgrun run commands: %s", fault)
		}
	}
	for _, n := range f.secretSources() {
		pos := f.Pos(n)
		if fault := t.faultOfSource(n, filepath.Dir(pos.File)); fault != "" && !named(pos.File) {
			p.Add(pos, "", "%s", fault)
		}
		path := inputfile.Absolute(filepath.Dir(pos.File), n.Value)
		if n.ShortTag() == "!file" && trust.ReadableByAll(path) && !isPublic(path) && !isEncrypted(path) {
			p.Warn(pos, "", "everybody on this machine can read the secret in %s: chmod 600 %s", path, path)
		}
	}
}

// CheckProgram refuses a program that users other than root and the operator could change.
func (t Trust) CheckProgram(path string) error {
	if fault := t.Fault(path); fault != "" {
		return errors.New("is not run: " + fault)
	}
	return nil
}

// CheckScript returns an error if other users could change the script or the file that names it (namedIn).
func (t Trust) CheckScript(script, namedIn string) error {
	if fault := t.Fault(namedIn); fault != "" {
		return fmt.Errorf("refused to run a program named in %s: %s", namedIn, fault)
	}
	if fault := t.Fault(script); fault != "" {
		return fmt.Errorf("the program %s is not run: %s", script, fault)
	}
	return nil
}

// secretSources returns all nodes that name the source of a secret.
func (f *Files) secretSources() []*yaml.Node {
	f.mu.Lock()
	defer f.mu.Unlock()
	var list []*yaml.Node
	for n := range f.nodes {
		if IsSource(n) {
			list = append(list, n)
		}
	}
	return list
}

// faultOfSource returns why the file or program that provides a secret is untrusted, or "".
func (t Trust) faultOfSource(n *yaml.Node, dir string) string {
	fault := ""
	switch n.ShortTag() {
	case "!file":
		if fault = t.Fault(inputfile.Absolute(dir, n.Value)); fault != "" {
			fault = "the secret in " + n.Value + " is not used: " + fault
		}
	case "!command":
		fault = t.faultOfCommand(argvOf(n), dir)
	}
	return fault
}

// faultOfCommand returns why a command run in dir is untrusted, or "". It also checks arguments that are files, because
// they may be scripts.
func (t Trust) faultOfCommand(argv []string, dir string) string {
	if fault := t.faultOfProgram(argv[0], dir); fault != "" {
		return fault
	}
	for _, argument := range argv[1:] {
		path := inputfile.Absolute(dir, argument)
		info, err := os.Stat(path)
		if err != nil || !info.IsDir() && !info.Mode().IsRegular() { // everybody can write to /dev/null
			continue
		}
		if fault := t.Fault(path); fault != "" {
			return "the program " + argv[0] + " is not run with the argument " + argument + ": " + fault
		}
	}
	return ""
}

// faultOfProgram returns why a program run in dir is untrusted, or "". For a program found in PATH, it checks the file
// but not its parent directories, because the user chose the PATH directories.
func (t Trust) faultOfProgram(name, dir string) string {
	fault := ""
	if strings.ContainsRune(name, filepath.Separator) {
		fault = t.Fault(inputfile.Absolute(dir, name))
	} else if found, err := exec.LookPath(name); err == nil {
		fault = t.policy().FaultOfFile(found)
	}
	if fault != "" {
		fault = "the program " + name + " is not run: " + fault
	}
	return fault
}

var proxyOption = regexp.MustCompile(`(?is)^(?:-o)?\s*ProxyCommand[\s=]+(?:exec\s+)?(.*)`)

// FaultOfSSHOptions checks the ProxyCommand in ssh options. It returns a message if other users could change the
// program or a file among its arguments, and "" otherwise. It always returns "" until CheckTrust has been called.
func (f *Files) FaultOfSSHOptions(n *yaml.Node, options []string) string {
	for _, option := range options {
		found := proxyOption.FindStringSubmatch(option)
		if found == nil || f.distrust == nil {
			continue
		}
		argv, _ := shellwords.Split(found[1]) // the shell will reject a line that cannot be split
		if len(argv) == 1 {                   // the whole command may be in quotes
			argv, _ = shellwords.Split(argv[0])
		}
		for i, word := range argv {
			if i > 0 || strings.Contains(word, "/") {
				argv[i] = resolveShellPath(word)
			}
		}
		if len(argv) == 0 {
			continue
		}
		if fault := f.distrust(f.Pos(n).File, argv); fault != "" {
			return "ProxyCommand: " + fault
		}
	}
	return ""
}

// resolveShellPath converts a shell word to an absolute path, as a shell in the working directory would.
func resolveShellPath(word string) string {
	if rest, ok := strings.CutPrefix(word, "~/"); ok {
		word = "$HOME/" + rest
	}
	if path, err := filepath.Abs(os.ExpandEnv(word)); err == nil {
		return path
	}
	return word
}
