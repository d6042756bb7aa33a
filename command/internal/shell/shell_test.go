package shell

import (
	"runtime"
	"strings"
	"testing"
)

func TestScriptCompletesTheProgramThatPrintsIt(t *testing.T) {
	for program, want := range map[string]string{
		"pgrun": "pgrun", "mine": "mine", "pgrun-" + runtime.GOOS + "-amd64": "pgrun", "a b;c": "pgrun",
	} {
		for name, line := range map[string]string{
			"bash": "complete -F _" + want + " " + want + "\n",
			"zsh":  "#compdef " + want + "\n",
			"fish": "complete -c " + want + " ",
		} {
			if script, _ := Script(name, program); !strings.Contains(string(script), line) {
				t.Errorf("%s for %q lacks %q:\n%s", name, program, line, script)
			}
		}
	}
}
