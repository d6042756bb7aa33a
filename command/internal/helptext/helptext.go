// Package helptext parses the --help texts, so that the man page and shell completion can reuse them.
package helptext

import (
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Block is a paragraph or a list entry, such as a flag, a subcommand or an exit code.
type Block struct {
	Term  string // "-l, --limit PATTERN"; "" in a paragraph
	Lines []string
}

// Text returns the lines joined by spaces.
func (b Block) Text() string { return strings.Join(b.Lines, " ") }

// entry matches the first line of a list entry. Continuation lines are indented further.
var entry = regexp.MustCompile(`^ {2,6}(\S.*?)(?: {2,}(.*))?$`)

// Parse splits a text into its blocks.
func Parse(text string) []Block {
	var blocks []Block
	open := false // the next line may continue the last block
	for line := range strings.SplitSeq(text, "\n") {
		found, words := entry.FindStringSubmatch(line), strings.TrimSpace(line)
		switch {
		case words == "":
		case found != nil && found[2] == "":
			blocks = append(blocks, Block{Term: found[1]})
		case found != nil:
			blocks = append(blocks, Block{Term: found[1], Lines: []string{found[2]}})
		case open && (line[0] == ' ' || blocks[len(blocks)-1].Term == ""):
			last := &blocks[len(blocks)-1]
			last.Lines = append(last.Lines, words)
		default:
			blocks = append(blocks, Block{Lines: []string{words}})
		}
		open = words != ""
	}
	return blocks
}

// About returns the description of a flag ("--limit") or a subcommand, or "" if there is none.
func About(blocks []Block, name string) string {
	for _, b := range blocks {
		words := strings.Fields(b.Term)
		if len(words) > 1 && strings.HasSuffix(words[0], ",") { // skip the short flag
			words = words[1:]
		}
		if len(words) > 0 && words[0] == name {
			return b.Text()
		}
	}
	return ""
}
