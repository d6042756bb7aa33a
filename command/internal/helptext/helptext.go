// Package helptext reads the texts of --help, so that the man page and the
// shells' completion say the same without a second copy.
package helptext

import (
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// Block is a paragraph, or an entry of a list: a flag, a verb, an exit code.
type Block struct {
	Term  string // "-l, --limit PATTERN"; "" in a paragraph
	Lines []string
}

// Text returns the lines as one.
func (b Block) Text() string { return strings.Join(b.Lines, " ") }

// entry matches a line of a list. What continues an entry is indented further.
var entry = regexp.MustCompile(`^ {2,6}(\S.*?)(?: {2,}(.*))?$`)

// Parse splits a text into its blocks.
func Parse(text string) []Block {
	var blocks []Block
	open := false // the last block may go on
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

// About returns what the blocks say of a flag ("--limit") or a verb, or "".
func About(blocks []Block, name string) string {
	for _, b := range blocks {
		words := strings.Fields(b.Term)
		if len(words) > 1 && strings.HasSuffix(words[0], ",") { // the flag's letter
			words = words[1:]
		}
		if len(words) > 0 && words[0] == name {
			return b.Text()
		}
	}
	return ""
}
