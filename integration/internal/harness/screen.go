package harness

import (
	"regexp"
	"strings"
)

var (
	colorCode = regexp.MustCompile("\x1b\\[[0-9;]*m|\r")
	// introduction matches the line above a command: its indentation, words, host and remark.
	introduction = regexp.MustCompile(`^( +)(.*?)(?: ?[Tt]his command(.*)|( on [\w.-]+))?:$`)
	// layoutMark matches what differs between a message as one string and on the screen.
	layoutMark = regexp.MustCompile(`[:;.,]?\s+`)
)

// inlineCommands puts each advised command back into the sentence above it.
func inlineCommands(screen string) string {
	lines := strings.Split(colorCode.ReplaceAllString(screen, ""), "\n")
	for i := 1; i < len(lines); i++ {
		found := introduction.FindStringSubmatch(lines[i-1])
		if found == nil {
			continue
		}
		if command, isBelow := strings.CutPrefix(lines[i], found[1]+"  "); isBelow && !strings.HasPrefix(command, " ") {
			words := strings.Replace(found[2], "Run", "run", 1)
			lines[i-1], lines[i] = words+" `"+command+"`"+strings.Join(found[3:], ""), ""
		}
	}
	return strings.Join(lines, "\n")
}

// hasWords is like strings.Contains, but ignores capitals, and the punctuation between words.
func hasWords(output, text string) bool {
	fold := func(s string) string { return layoutMark.ReplaceAllString(strings.ToLower(s), " ") }
	return strings.Contains(fold(output), fold(text))
}
