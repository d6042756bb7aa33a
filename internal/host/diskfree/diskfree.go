// Package diskfree reads the size and free space of file systems from df.
package diskfree

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
)

// Column is a column of df's output.
type Column string

// The columns. Mount must come last, since it may contain spaces.
const (
	Size   Column = "size"
	Used   Column = "used"
	Free   Column = "avail"
	Inodes Column = "ipcent"
	Mount  Column = "target"
)

// Disk is the file system that holds a directory. Only the fields of the query's columns are set.
type Disk struct {
	Size, Used, Free int64 // bytes
	HasNoInodes      bool
	Mount            string
}

// Query asks for some columns about some directories.
type Query struct {
	Columns []Column
	Dirs    []string
}

// Of returns the query for one directory.
func Of(dir string, columns ...Column) Query { return Query{Columns: columns, Dirs: []string{dir}} }

// Argv returns the command.
func (q Query) Argv() []string {
	names := lists.Join(q.Columns, ",", func(c Column) string { return string(c) })
	return append([]string{"df", "--block-size=1", "--output=" + names}, q.Dirs...)
}

// Parse returns one disk for each directory.
func (q Query) Parse(output string) ([]Disk, error) {
	lines := strings.Split(strings.TrimSpace(output), "\n")[1:]
	if len(lines) != len(q.Dirs) {
		return nil, fmt.Errorf("unexpected df output %q for directories %q", output, q.Dirs)
	}
	disks := make([]Disk, len(lines))
	for i, line := range lines {
		if err := disks[i].parseLine(line, q.Columns); err != nil {
			return nil, fmt.Errorf("unexpected line in df output: %q", line)
		}
	}
	return disks, nil
}

func (d *Disk) parseLine(line string, columns []Column) (err error) {
	rest := line
	for _, column := range columns {
		var field string
		field, rest, _ = strings.Cut(strings.TrimSpace(rest), " ")
		switch column {
		case Size:
			d.Size, err = strconv.ParseInt(field, 10, 64)
		case Used:
			d.Used, err = strconv.ParseInt(field, 10, 64)
		case Free:
			d.Free, err = strconv.ParseInt(field, 10, 64)
		case Inodes:
			d.HasNoInodes = field == "100%"
		case Mount:
			_, below, _ := strings.Cut(line, "/")
			d.Mount = "/" + below
		}
		if err != nil {
			return err
		}
	}
	return nil
}
