// Package shell contains the shell completion scripts, and parses the command lines that they send to pgrun.
//
// A script runs `pgrun __complete -- BEFORE AFTER` with the text on either side of the cursor. Each output line has the
// text to append to the word, a tab, and a description. The scripts therefore do not need to parse words.
package shell

import (
	"bytes"
	"embed"
	"fmt"
	"io"
	"runtime"
	"strings"
	"unicode"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

//go:embed pgrun.bash pgrun.zsh pgrun.fish
var scripts embed.FS

// Names returns the shells that have a script.
func Names() []string { return []string{"bash", "zsh", "fish"} }

var plainName = regexp.MustCompile(`^\w[\w-]*$`)

// Script returns the completion script for the named shell. The program is pgrun or a binary that embeds it. A release
// binary named pgrun-OS-ARCH is treated as "pgrun", the name that it gets when installed.
func Script(name, program string) ([]byte, bool) {
	text, err := scripts.ReadFile("pgrun." + name)
	if plainName.MatchString(program) && !strings.HasPrefix(program, "pgrun-"+runtime.GOOS+"-") {
		text = bytes.ReplaceAll(text, []byte("pgrun"), []byte(program))
	}
	return text, err == nil
}

// Choice is one possible completion of a word.
type Choice struct{ Rest, About string }

// Answer writes the choices without duplicates. It omits those that contain control characters.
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
