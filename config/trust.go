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
	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// Trust says whose files pgrun may use. An inventory names commands that run as
// the user, and a playbook decides what is done to the hosts.
type Trust struct {
	// Consent says how the user can have a refused file used all the same. It ends each refusal.
	Consent string

	owners trust.Policy
}

// NewTrust trusts root and the user who runs this program.
func NewTrust() Trust { return Trust{owners: trust.OfThisUser()} }

func (t Trust) policy() trust.Policy {
	t.owners.Consent = t.Consent
	return t.owners
}

// Fault says who else could change a file, and what to do; "" if nobody could.
func (t Trust) Fault(path string) string { return t.policy().Fault(path) }

// CheckTrust reports files that users other than root and the operator could change:
// those that were read, and the files and programs that secrets come from.
// Files for which named is true were chosen by the user and are not checked. Decode then
// reports the programs and arguments of each Command likewise.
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
			p.Add(Pos{File: path}, "", "is not used, since it can make pgrun run commands: %s", fault)
		}
	}
	for _, n := range f.sources() {
		pos := f.Pos(n)
		if fault := t.faultOfSource(n, filepath.Dir(pos.File)); fault != "" && !named(pos.File) {
			p.Add(pos, "", "%s", fault)
		}
		path := Absolute(filepath.Dir(pos.File), n.Value)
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

// CheckScript refuses a script if others could change it, or the file that names it.
func (t Trust) CheckScript(script, namedIn string) error {
	if fault := t.Fault(namedIn); fault != "" {
		return fmt.Errorf("a program that %s names is not run: %s", namedIn, fault)
	}
	if fault := t.Fault(script); fault != "" {
		return fmt.Errorf("the program %s is not run: %s", script, fault)
	}
	return nil
}

// sources returns all nodes that name the source of a secret.
func (f *Files) sources() []*yaml.Node {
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

// faultOfSource returns the fault of the file or program that a secret comes from.
func (t Trust) faultOfSource(n *yaml.Node, folder string) string {
	fault := ""
	switch n.ShortTag() {
	case "!file":
		if fault = t.Fault(Absolute(folder, n.Value)); fault != "" {
			fault = "the secret in " + n.Value + " is not used: " + fault
		}
	case "!command":
		fault = t.faultOfCommand(argvOf(n), folder)
	}
	return fault
}

// faultOfCommand returns the fault of a program that is run in a folder, or of a file that it is
// given: that may be a script.
func (t Trust) faultOfCommand(argv []string, folder string) string {
	if fault := t.faultOfProgram(argv[0], folder); fault != "" {
		return fault
	}
	for _, argument := range argv[1:] {
		path := Absolute(folder, argument)
		info, err := os.Stat(path)
		if err != nil || !info.IsDir() && !info.Mode().IsRegular() { // everybody can write to /dev/null
			continue
		}
		if fault := t.Fault(path); fault != "" {
			return "the program " + argv[0] + " is not given " + argument + ": " + fault
		}
	}
	return ""
}

// faultOfProgram returns the fault of a program that is run in a folder. If it is found by the
// PATH, only the file is checked: which folders are in the PATH is the user's decision.
func (t Trust) faultOfProgram(name, folder string) string {
	fault := ""
	if strings.ContainsRune(name, filepath.Separator) {
		fault = t.Fault(Absolute(folder, name))
	} else if found, err := exec.LookPath(name); err == nil {
		fault = t.policy().FaultOfFile(found)
	}
	if fault != "" {
		fault = "the program " + name + " is not run: " + fault
	}
	return fault
}

var proxyOption = regexp.MustCompile(`(?is)^(?:-o)?\s*ProxyCommand[\s=]+(?:exec\s+)?(.*)`)

// FaultOfSSHOptions returns why a ProxyCommand among the options of ssh in a node is not run, or "".
// As for !command, others must not be able to change the program, or a file that it is given.
// Nothing is refused before CheckTrust.
func (f *Files) FaultOfSSHOptions(n *yaml.Node, options []string) string {
	for _, option := range options {
		found := proxyOption.FindStringSubmatch(option)
		if found == nil || f.distrust == nil {
			continue
		}
		argv, _ := Words(found[1]) // the shell refuses what cannot be split
		if len(argv) == 1 {        // the whole command may be in quotes
			argv, _ = Words(argv[0])
		}
		for i, word := range argv {
			if i > 0 || strings.Contains(word, "/") {
				argv[i] = asTheShellFinds(word)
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

// asTheShellFinds returns the file that a word names in the working directory.
func asTheShellFinds(word string) string {
	if rest, ok := strings.CutPrefix(word, "~/"); ok {
		word = "$HOME/" + rest
	}
	if path, err := filepath.Abs(os.ExpandEnv(word)); err == nil {
		return path
	}
	return word
}
