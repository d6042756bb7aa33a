package inventory

import (
	"bytes"
	"os"
	"regexp"
	"strings"

	"github.com/pgrun/pgrun/config"
)

// Lines of an INI inventory: [group], a host with variables, and one without,
// which a file of other texts may have too.
var (
	iniGroup = regexp.MustCompile(`^\[[\w.:-]+\]\s*([;#].*)?$`)
	iniHost  = regexp.MustCompile(`^[\w.:\[\]-]+(\s+\w+=(\S*|"[^"]*"|'[^']*'))+\s*([;#].*)?$`)
	iniName  = regexp.MustCompile(`^[\w.-]+(\[\w+:\w+\][\w.-]*)*(:\d+)?\s*([;#].*)?$`)
)

const ini = "is an INI inventory: write it as YAML, or let ansible-inventory -i FILE --list --yaml --export convert it"

// foreign refuses what Ansible would read in another way than as YAML.
func (l *loader) foreign(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false // Load tells
	}
	defer file.Close()
	head := make([]byte, 4096)
	n, _ := file.Read(head)
	head = bytes.TrimPrefix(head[:n], []byte("\ufeff"))
	if bytes.HasPrefix(head, []byte("#!")) {
		l.problems.Add(config.Pos{File: path, Line: 1}, "", "is a script: dynamic inventories are not run; write a YAML inventory")
		return true
	}
	line := iniLine(string(head))
	if line > 0 {
		l.problems.Add(config.Pos{File: path, Line: line}, "", ini)
		l.broken()
	}
	return line > 0
}

// iniLine returns the first line of an INI inventory, 0 for another text. One
// with nothing but names of hosts is an inventory too; a single word is anything.
func iniLine(text string) (first int) {
	names := 0
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' || line[0] == ';' {
			continue
		}
		if first == 0 {
			first = i + 1
		}
		if iniGroup.MatchString(line) || iniHost.MatchString(line) {
			return first
		}
		if !iniName.MatchString(line) {
			return 0
		}
		names++
	}
	if names < 2 {
		return 0
	}
	return first
}
