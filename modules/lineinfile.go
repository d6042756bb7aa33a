package modules

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// LineInFile is one line of a file whose other lines stay as they are. A
// missing file is made.
type LineInFile struct {
	Path string
	Line string
	// Regexp finds the line that Line replaces: the last one that matches. With
	// Absent all lines that match are removed; without it, all that equal Line.
	Regexp string
	// InsertAfter and InsertBefore are regular expressions: a line that is new
	// goes next to the last line that matches, or to the end of the file.
	// InsertBefore "BOF" is the beginning of the file.
	InsertAfter, InsertBefore string
	Attributes
	Validate     []string // see Content.Validate
	ValidateUser string   // see Content.ValidateUser
	Absent       bool     // the line must not exist
}

func (m LineInFile) String() string {
	if m.Line == "" {
		return fmt.Sprintf("lines %q in %s", m.Regexp, m.Path)
	}
	return fmt.Sprintf("line %q in %s", m.Line, m.Path)
}

// Check compares the line, and owner, group and mode of the file.
func (m LineInFile) Check(ctx context.Context, r Reader) (*Change, error) {
	file := File{Path: m.Path, Attributes: m.Attributes, Validate: m.Validate, ValidateUser: m.ValidateUser}
	if m.Absent {
		return file.edit(ctx, r, "the line is there", m.removed)
	}
	return file.edit(ctx, r, "the line is missing or differs", m.placed)
}

func (m LineInFile) removed(lines []string) ([]string, error) {
	if m.Line == "" && m.Regexp == "" {
		return nil, errors.New("neither a line nor a regular expression says what to remove")
	}
	matches, err := matcher(m.Regexp)
	if err != nil {
		return nil, err
	}
	if m.Regexp == "" {
		matches = func(line string) bool { return line == m.Line }
	}
	return slices.DeleteFunc(lines, matches), nil
}

func (m LineInFile) placed(lines []string) ([]string, error) {
	if m.Line == "" || strings.Contains(m.Line, "\n") {
		return nil, fmt.Errorf("%q is not one line", m.Line)
	}
	matches, err := matcher(m.Regexp)
	if err != nil {
		return nil, err
	}
	for i, line := range slices.Backward(lines) {
		// Line itself counts too: Regexp need not match what it is replaced by.
		if line == m.Line || matches(line) {
			lines[i] = m.Line
			return lines, nil
		}
	}
	i, err := insertAt(lines, m.InsertAfter, m.InsertBefore)
	if err != nil {
		return nil, err
	}
	return slices.Insert(lines, i, m.Line), nil
}

// edit returns the change of some lines in a file, and leaves its other lines as
// they are. A missing file counts as an empty one.
func (m File) edit(
	ctx context.Context, r Reader, why string, edited func(lines []string) ([]string, error),
) (*Change, error) {
	stat, err := Lookup(ctx, r, m.Path)
	if err != nil {
		return nil, err
	}
	var before []byte
	var drift []string
	if stat != nil {
		if before, err = r.ReadFile(ctx, m.Path, MaxFile); err != nil {
			return nil, err
		}
		drift = m.drift(stat)
	}
	lines := splitLines(string(before))
	after, err := edited(slices.Clone(lines))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", m.Path, err)
	}
	same := slices.Equal(lines, after)
	if same && len(drift) == 0 {
		return nil, nil
	}
	if stat != nil {
		if err := m.replaceable(stat); err != nil {
			return nil, err
		}
	}
	if same {
		return m.Change(m.Path, stat), nil
	}
	m.Content = joinLines(after)
	return m.rewrite(why, drift, before), nil
}

func splitLines(text string) []string {
	if text == "" {
		return nil
	}
	return strings.Split(strings.TrimSuffix(text, "\n"), "\n")
}

func joinLines(lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return strings.Join(lines, "\n") + "\n"
}

// insertAt returns where new lines go: after or before the last line that a
// regular expression matches, or at the end.
func insertAt(lines []string, after, before string) (int, error) {
	if after != "" && before != "" {
		return 0, errors.New("lines go after or before another, not both")
	}
	if before == "BOF" {
		return 0, nil
	}
	matches, err := matcher(after + before)
	if err != nil {
		return 0, err
	}
	for i, line := range slices.Backward(lines) {
		switch {
		case !matches(line):
		case after != "":
			return i + 1, nil
		default:
			return i, nil
		}
	}
	return len(lines), nil
}

// matcher returns a function that reports whether a line matches. The empty
// expression matches no line.
func matcher(expression string) (func(line string) bool, error) {
	if expression == "" {
		return func(string) bool { return false }, nil
	}
	compiled, err := regexp.Compile(expression)
	if err != nil {
		return nil, err
	}
	return compiled.MatchString, nil
}
