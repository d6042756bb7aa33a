package modules

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// BlockInFile manages a block of lines between two marker lines and leaves the rest of the file unchanged. It creates a
// missing file.
type BlockInFile struct {
	Name string // step name; "" is "block in" and the path
	Path string
	// Begin and End are the marker lines, written as comments in the file's syntax. Each block in a file needs its own
	// markers.
	Begin, End string
	// Note is appended to Begin after a colon. It is ignored when looking for the block.
	Note  string
	Block string
	// InsertAfter and InsertBefore set the position of a new block, as in LineInFile.
	InsertAfter, InsertBefore string
	Attributes
	Validate     []string // see Content.Validate
	ValidateUser string   // see Content.ValidateUser
	Absent       bool     // remove the block and its markers
}

func (m BlockInFile) String() string { return cmp.Or(m.Name, "block in "+m.Path) }

// Check compares the block as well as the file's owner, group and mode.
func (m BlockInFile) Check(ctx context.Context, r Reader) (*Change, error) {
	file := File{Path: m.Path, Attributes: m.Attributes, Validate: m.Validate, ValidateUser: m.ValidateUser}
	label := Verb("write").Of(m.String())
	if m.Absent {
		label.Verb = VerbRemove
	}
	return file.editLines(ctx, r, "the block differs", label, m.placeBlock)
}

// placeBlock replaces the existing block, or inserts a new one.
func (m BlockInFile) placeBlock(lines []string) ([]string, error) {
	block, err := m.blockLines()
	if err != nil {
		return nil, err
	}
	start, end, err := m.findBlock(lines)
	if err != nil {
		return nil, err
	}
	if start < 0 {
		if m.Absent {
			return lines, nil
		}
		if start, err = insertAt(lines, m.InsertAfter, m.InsertBefore); err != nil {
			return nil, err
		}
		end = start
	}
	return slices.Replace(lines, start, end, block...), nil
}

// blockLines returns the block with its markers, or nil if the block must be absent.
func (m BlockInFile) blockLines() ([]string, error) {
	first := m.Begin
	if m.Note != "" {
		first += ": " + m.Note
	}
	if m.Begin == "" || m.End == "" || m.isBeginMarker(m.End) || strings.Contains(first+m.End, "\n") {
		return nil, fmt.Errorf("%q and %q are not valid markers: each must be one non-empty line, and they must differ",
			first, m.End)
	}
	if m.Absent {
		return nil, nil
	}
	block := splitLines(m.Block)
	if slices.Contains(block, m.End) || slices.ContainsFunc(block, m.isBeginMarker) {
		return nil, errors.New("the block contains one of its own markers")
	}
	return slices.Concat([]string{first}, block, []string{m.End}), nil
}

// findBlock returns the start and end of the block, markers included, or -1 if there is none.
func (m BlockInFile) findBlock(lines []string) (start, end int, err error) {
	start = slices.IndexFunc(lines, m.isBeginMarker)
	if start < 0 {
		return -1, -1, nil
	}
	rest := lines[start+1:]
	if slices.ContainsFunc(rest, m.isBeginMarker) {
		return 0, 0, fmt.Errorf("the line %q appears twice: remove one block", m.Begin)
	}
	length := slices.Index(rest, m.End)
	if length < 0 {
		return 0, 0, fmt.Errorf("the end marker %q is missing, so the end of the block is unknown", m.End)
	}
	return start, start + length + 2, nil
}

func (m BlockInFile) isBeginMarker(line string) bool {
	return line == m.Begin || strings.HasPrefix(line, m.Begin+": ")
}
