package config

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"gopkg.in/yaml.v3"
)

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

// Fault says who else could change a file, and what to do; "" if nobody could.
func (t Trust) Fault(path string) string { return t.fault(path) }
