// Package shell has the scripts by which shells ask pgrun for completions, and
// reads the command lines that they send.
//
// A script runs `pgrun __complete -- BEFORE AFTER` with the text on either side
// of the cursor. Each line of the answer has what to append to the word, a tab,
// and a description. So a script need not know how a word is made up.
package shell

import (
	"embed"
	"fmt"
	"io"
	"strings"
	"unicode"
)

//go:embed pgrun.bash pgrun.zsh pgrun.fish
var scripts embed.FS

// Names returns the shells that have a script.
func Names() []string { return []string{"bash", "zsh", "fish"} }

// Script returns the script of a shell.
func Script(name string) ([]byte, bool) {
	text, err := scripts.ReadFile("pgrun." + name)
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
