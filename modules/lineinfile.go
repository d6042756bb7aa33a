package modules

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// LineInFile manages one line of a file and leaves the other lines unchanged. It creates a missing file.
type LineInFile struct {
	Path string
	Line string
	// Regexp selects the line to replace; if several lines match, the last is replaced. With Absent, all matching lines
	// are removed or, if Regexp is empty, all lines equal to Line.
	Regexp string
	// InsertAfter and InsertBefore are regular expressions. A new line is inserted next to the last match, or at the end
	// of the file if nothing matches. InsertBefore "BOF" is the beginning of the file.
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

// Check compares the line as well as the file's owner, group and mode.
func (m LineInFile) Check(ctx context.Context, r Reader) (*Change, error) {
	file := File{Path: m.Path, Attributes: m.Attributes, Validate: m.Validate, ValidateUser: m.ValidateUser}
	if m.Absent {
		return file.editLines(ctx, r, "the line is there", VerbRemove.Of(m.String()), m.removeLines)
	}
	return file.editLines(ctx, r, "the line is missing or differs", Verb("set").Of(m.String()), m.placeLine)
}

func (m LineInFile) removeLines(lines []string) ([]string, error) {
	if m.Line == "" && m.Regexp == "" {
		return nil, errors.New("a line or a regular expression is required to select what to remove")
	}
	matches, err := compileMatcher(m.Regexp)
	if err != nil {
		return nil, err
	}
	if m.Regexp == "" {
		matches = func(line string) bool { return line == m.Line }
	}
	return slices.DeleteFunc(lines, matches), nil
}

func (m LineInFile) placeLine(lines []string) ([]string, error) {
	if m.Line == "" || strings.Contains(m.Line, "\n") {
		return nil, fmt.Errorf("%q is not a single line", m.Line)
	}
	matches, err := compileMatcher(m.Regexp)
	if err != nil {
		return nil, err
	}
	for i, line := range slices.Backward(lines) {
		// Also compare with Line, because Regexp may not match the line that was written earlier.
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

// editLines returns the change that rewrites the file's lines by passing them through a callback. A missing file counts
// as empty.
func (m File) editLines(
	ctx context.Context, r Reader, why string, label Label, edited func(lines []string) ([]string, error),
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
		drift = m.listDrift(stat)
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
		if err := m.checkReplaceable(stat); err != nil {
			return nil, err
		}
	}
	if same {
		return m.Change(m.Path, stat), nil
	}
	m.Content = joinLines(after)
	return label.applyTo(m.rewriteChange(why, drift, before), nil)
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

// insertAt returns the index at which to insert new lines. The "after" and "before" arguments are regular expressions,
// and the last matching line counts. Without a match, new lines go at the end.
func insertAt(lines []string, after, before string) (int, error) {
	if after != "" && before != "" {
		return 0, errors.New("lines can be inserted after or before another line, not both")
	}
	if before == "BOF" {
		return 0, nil
	}
	matches, err := compileMatcher(after + before)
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

// compileMatcher returns a function that reports whether a line matches. An empty expression matches no line.
func compileMatcher(expression string) (func(line string) bool, error) {
	if expression == "" {
		return func(string) bool { return false }, nil
	}
	compiled, err := regexp.Compile(expression)
	if err != nil {
		return nil, err
	}
	return compiled.MatchString, nil
}
