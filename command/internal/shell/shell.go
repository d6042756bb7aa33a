// Package shell has the scripts by which shells ask pgrun for completions, and
// reads the command lines that they send.
//
// A script runs `pgrun __complete -- BEFORE AFTER` with the text on either side
// of the cursor. Each line of the answer has what to append to the word, a tab,
// and a description. So a script need not know how a word is made up.
package shell

import (
	"bytes"
	"embed"
	"fmt"
	"io"
	"runtime"
	"strings"
	"unicode"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

//go:embed pgrun.bash pgrun.zsh pgrun.fish
var scripts embed.FS

// Names returns the shells that have a script.
func Names() []string { return []string{"bash", "zsh", "fish"} }

var plainName = regexp.MustCompile(`^\w[\w-]*$`)

// Script returns the script of a shell for a program, which may be one that embeds pgrun. The binaries of a
// release, pgrun-OS-ARCH, are installed as pgrun.
func Script(name, program string) ([]byte, bool) {
	text, err := scripts.ReadFile("pgrun." + name)
	if plainName.MatchString(program) && !strings.HasPrefix(program, "pgrun-"+runtime.GOOS+"-") {
		text = bytes.ReplaceAll(text, []byte("pgrun"), []byte(program))
	}
	return text, err == nil
}

// Choice is a way to go on with a word.
type Choice struct{ Rest, About string }

// Answer writes the choices, each once. It leaves out those that a terminal
// would not show as they are.
func Answer(w io.Writer, choices []Choice) error {
	var text strings.Builder
	seen := map[string]bool{}
	for _, c := range choices {
		if !seen[c.Rest] && !strings.ContainsFunc(c.Rest, unicode.IsControl) {
			fmt.Fprintf(&text, "%s\t%s\n", c.Rest, c.About)
		}
		seen[c.Rest] = true
	}
	_, err := io.WriteString(w, text.String())
	return err
}
