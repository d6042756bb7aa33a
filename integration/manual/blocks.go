package manual

import (
	"fmt"
	"regexp"
	"strings"
)

// Block is a fenced block that a test follows: a diff of the inventory, or a console block without a name.
type Block struct {
	IsDiff bool
	Text   string
}

var fenced = regexp.MustCompile("(?ms)^```(diff|console)\n(.*?)^```$")

// Blocks returns the blocks of a text that a test follows.
func Blocks(text string) []Block {
	var blocks []Block
	for _, found := range fenced.FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, Block{IsDiff: found[1] == "diff", Text: found[2]})
	}
	return blocks
}

// Command is a line of a console block that begins with "$ ", and the output that is shown below it.
type Command struct {
	Line, Shown string
}

// Commands returns the commands of a console block.
func Commands(console string) []Command {
	var commands []Command
	for _, part := range strings.Split("\n"+console, "\n$ ")[1:] {
		line, shown, _ := strings.Cut(part, "\n")
		commands = append(commands, Command{Line: line, Shown: shown})
	}
	return commands
}

// Sections returns all sections of a page.
func Sections(page, text string) []Task {
	var tasks []Task
	for _, part := range strings.Split(text, "\n## ")[1:] {
		title, body, _ := strings.Cut(part, "\n")
		tasks = append(tasks, Task{Page: page, Title: title, Text: body})
	}
	return tasks
}

// Rewrite replaces the content of one of a task's Blocks.
func (p Pages) Rewrite(task Task, block int, content string) error {
	return p.Edit(task.Page, func(text string) (string, error) {
		before, rest, _ := strings.Cut(text, "\n## "+task.Title+"\n")
		body, _, _ := strings.Cut(rest, "\n## ")
		places := fenced.FindAllStringSubmatchIndex(body, -1)
		if block >= len(places) {
			return "", fmt.Errorf("the section %q has no block %d", task.Title, block+1)
		}
		from, to := places[block][4], places[block][5]
		return before + "\n## " + task.Title + "\n" + rest[:from] + content + rest[to:], nil
	})
}
