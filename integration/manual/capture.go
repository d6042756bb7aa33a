package manual

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const (
	maxLines   = 35  // of a playbook's output
	minLines   = 4   // of the warnings or the changes, however long the rest is
	maxColumns = 120 // of a line of the plan, the report or the warnings
	gap        = "..."
)

var (
	terminalCode = regexp.MustCompile("\x1b\\[[0-9;?]*[A-Za-z]|\r")
	operator     = regexp.MustCompile(`(?m)^(CHANGES since .*, )\S+@\S+\)$`)
	safeWord     = regexp.MustCompile(`^[\w@%+=:,./-]+$`)
	section      = regexp.MustCompile(`^(REPORT|PLAN: .*|DUE: .*|WARNINGS|RECAP)$`)
	changeLine   = regexp.MustCompile(`^  (changed|to change) `)
	hostColumn   = regexp.MustCompile(`^  \S.{0,40}?  +`)
	wordToWrap   = regexp.MustCompile("(`[^`]*`|\\S)+")
)

// Transcript returns a run of pgrun as the manual shows it: the command, and its output after Refresh. shown is the
// former transcript. It leaves out what only a lab needs: the inventory's path, and the limit with which tests
// prove that a run has no outage.
func Transcript(args []string, output, shown string) string {
	command := "$ pgrun"
	for i := 0; i < len(args); i++ {
		variable, isVariable := strings.CutPrefix(args[i], "--extra-vars=")
		switch {
		case args[i] == "-i":
			i++
			output = hideInventory(output, args[i])
		case args[i] == "--max-outage=0":
			output = strings.ReplaceAll(output, " "+args[i], "")
		case isVariable:
			command += " -e " + quote(variable)
		default:
			command += " " + quote(args[i])
		}
	}
	_, shown, _ = strings.Cut(shown, "\n")
	return command + "\n" + Refresh(shown, terminalCode.ReplaceAllString(output, ""))
}

func hideInventory(output, path string) string {
	output = strings.ReplaceAll(output, " -i "+path, "")
	if !filepath.IsAbs(path) {
		return output
	}
	return HideMachine(output, filepath.Dir(path))
}

// HideMachine removes a lab's directory from the output, and the name of the user who ran the test.
func HideMachine(output, dir string) string {
	return operator.ReplaceAllString(strings.ReplaceAll(output, dir+"/", ""), "${1}"+gap+")")
}

func quote(word string) string {
	if safeWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// Cut shortens the output of a playbook to about 35 lines, and writes "..." wherever it leaves lines out. The report,
// the plan and the recap stay whole, and the warnings get the remaining lines. The steps are left out, but a run with
// neither a report nor a plan keeps its first changes. The output of other commands stays whole.
func Cut(output string) string {
	lines := splitLines(output)
	start := slices.IndexFunc(lines, section.MatchString)
	if start < 0 {
		return joinLines(lines)
	}
	steps, end := lines[:start], wrapRemarks(lines[start:])
	if len(steps)+len(end) <= maxLines {
		return joinLines(slices.Concat(steps, end))
	}
	kept := []string{gap}
	if end[0] != "REPORT" && !strings.HasPrefix(end[0], "PLAN") {
		kept = keepChanges(steps, max(minLines, maxLines-len(end)))
	}
	return joinLines(slices.Concat(kept, cutWarnings(end, len(kept)+len(end)-maxLines)))
}

func keepChanges(steps []string, room int) []string {
	var kept []string
	for _, line := range steps {
		if changeLine.MatchString(line) && len(kept) < room-1 {
			kept = append(kept, line)
		} else if len(kept) == 0 || kept[len(kept)-1] != gap {
			kept = append(kept, gap)
		}
	}
	return kept
}

// cutWarnings removes about that many lines from the end of the warnings, but no part of a wrapped line.
func cutWarnings(lines []string, excess int) []string {
	first, recap := slices.Index(lines, "WARNINGS")+1, slices.Index(lines, "RECAP")
	if first == 0 || excess <= 0 {
		return lines
	}
	from := max(first+minLines, recap-2-excess)
	for from < recap && strings.HasPrefix(lines[from], "    ") {
		from++
	}
	if from >= recap-2 {
		return lines
	}
	return slices.Concat(lines[:from], []string{gap}, lines[recap-1:])
}

// wrapRemarks breaks long lines below their hosts' column, as pgrun does on a terminal. A command stays on one line.
func wrapRemarks(lines []string) []string {
	var wrapped []string
	for _, line := range lines {
		hosts := hostColumn.FindString(line)
		if hosts == "" || len(line) <= maxColumns {
			wrapped = append(wrapped, line)
			continue
		}
		words := wordToWrap.FindAllString(line[len(hosts):], -1)
		row := hosts
		for _, word := range words {
			if len(row) > len(hosts) && len(row)+len(word) > maxColumns {
				wrapped, row = append(wrapped, strings.TrimRight(row, " ")), strings.Repeat(" ", len(hosts))
			}
			row += word + " "
		}
		wrapped = append(wrapped, strings.TrimRight(row, " "))
	}
	return wrapped
}

// splitLines returns the lines without trailing spaces, and without empty lines at both ends.
func splitLines(text string) []string {
	var lines []string
	for line := range strings.Lines(strings.Trim(text, "\n")) {
		lines = append(lines, strings.TrimRight(line, " \n"))
	}
	return lines
}

func joinLines(lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return strings.Join(lines, "\n") + "\n"
}
