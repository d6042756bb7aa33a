package files

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
)

type blockInFile struct {
	editing
	anchor
	State   string `param:"state" choices:"absent,present"`
	Block   string `param:"block|content"`
	Marker  string `param:"marker"`
	Begin   string `param:"marker_begin"`
	End     string `param:"marker_end"`
	Create  bool   `param:"create"`
	Prepend bool   `param:"prepend_newline"`
	Append  bool   `param:"append_newline"`
}

func (m *blockInFile) Validate() error {
	_, err := m.pattern()
	return err
}

func (m *blockInFile) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	return m.edit(ctx, c, &edited{}, m.Create, func(before string, exists bool) (string, string, bool, error) {
		if m.State == "absent" && !exists {
			return "", fmt.Sprintf("File %s not present", m.Path), true, nil
		}
		lines, at, err := m.without(before)
		if err != nil {
			return "", "", false, err
		}
		after, msg := strings.Join(m.with(lines, at), ""), "Block inserted"
		switch {
		case !exists:
			msg = "File created"
		case after == before:
			msg = ""
		case m.State == "absent" || m.Block == "":
			msg = "Block removed"
		}
		return after, msg, false, nil
	})
}

func (m *blockInFile) mark(word string) string {
	return strings.ReplaceAll(m.Marker, "{mark}", word) + "\n"
}

// without returns the lines of a text but the block, and where the block belongs.
func (m *blockInFile) without(text string) ([]string, int, error) {
	lines := splitLines(text)
	begin, end := -1, -1
	first, last := m.mark(m.Begin), m.mark(m.End)
	for at, line := range lines {
		if line == first {
			begin = at
		}
		if line == last {
			end = at
		}
	}
	if at := min(begin, end); at >= 0 {
		return slices.Delete(lines, at, max(begin, end)+1), at, nil
	}
	re, err := m.pattern()
	if re == nil || !multiline.MatchString(m.After+m.Before) {
		return lines, m.beside(find(lines, re, false), len(lines)), err
	}
	match := -1
	if span := re.FindStringIndex(text); span != nil {
		if m.After != "" {
			span[0] = span[1]
		}
		match = strings.Count(text[:span[0]], "\n")
	}
	return lines, m.beside(match, len(lines)), nil
}

// with puts the block at an index.
func (m *blockInFile) with(lines []string, at int) []string {
	lines = insert(lines, at)
	if m.State == "absent" {
		return lines
	}
	var block []string
	if m.Prepend && at > 0 && lines[at-1] != "\n" {
		block = append(block, "\n")
	}
	if m.Block != "" {
		block = append(block, m.mark(m.Begin), strings.TrimSuffix(m.Block, "\n")+"\n", m.mark(m.End))
	}
	if m.Append && at < len(lines) && lines[at] != "\n" {
		block = append(block, "\n")
	}
	return insert(lines, at, block...)
}
