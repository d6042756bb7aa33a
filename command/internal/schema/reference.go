package schema

import (
	"strings"

	"github.com/pgrun/pgrun/docs"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// roleReference holds the explanations in a role's reference. The binary carries that for `pgrun role`, and it is
// generated from the comments on the role's fields. A custom role has none.
type roleReference struct {
	about string
	keys  map[string]string
}

var (
	// keyEntry matches a key's name, its type with the default, and its indented explanation.
	keyEntry = regexp.MustCompile(`(?m)^- \*\*(\S+)\*\*: (.+)\n((?:(?:  .*)?\n)*)`)
	// softBreak matches a line end within a paragraph or a list item.
	softBreak = regexp.MustCompile(`(\S)\n *([^\s-]|-\S)`)
)

func readReference(role string) roleReference {
	text, _ := docs.Role(role)
	reference := roleReference{keys: map[string]string{}}
	if paragraphs := strings.Split(text, "\n\n"); len(paragraphs) > 1 { // the first is the heading
		reference.about = unwrapLines(paragraphs[1])
	}
	for _, entry := range keyEntry.FindAllStringSubmatch(text+"\n", -1) {
		explanation := unwrapLines(strings.ReplaceAll("\n"+entry[3], "\n  ", "\n"))
		// Editors show only the description when the pointer is on a key.
		reference.keys[entry[1]] = explanation + "\n\nType: " + entry[2] + "."
	}
	return reference
}

// unwrapLines makes each paragraph one line, since editors wrap them to their own width.
func unwrapLines(text string) string {
	return softBreak.ReplaceAllString(strings.TrimSpace(text), "$1 $2")
}
