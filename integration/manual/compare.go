package manual

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var (
	// identifier matches a backup's label, a WAL position or file, and the id of a member or a timeline's system.
	identifier = regexp.MustCompile(`\b\d{8}-\d{6}F\w*(-\d{6}[DI])?|\b[0-9A-F]+/[0-9A-F]+\b|\b[0-9A-Fa-f]{12,}\b`)
	number     = regexp.MustCompile(`\d+([.,]\d+)*`)
	duration   = regexp.MustCompile(`\b0 ?(h|min|ms|m|s)( ?0 ?(min|s))?\b`)
	size       = regexp.MustCompile(`\b0 ?(bytes|[kKMG]?i?B)\b`)
	hostList   = regexp.MustCompile(`\b([a-z]+)0((,| or| and)? [a-z]+0\b)*( and 0 more)?`)
	stepHosts  = regexp.MustCompile(`^(changed|to change) [a-z]+0 `)
	plural     = regexp.MustCompile(`\b(0 [a-z]+)s\b`)
	elapsed    = regexp.MustCompile(` \(?0s\)?$`)
	// progress matches the lines that only a slow machine prints.
	progress = regexp.MustCompile(`^  running `)
)

// normalize removes what differs between two runs: numbers, also in host names, units, and the widths of columns.
func normalize(line string) string {
	line = strings.Join(strings.Fields(line), " ")
	line = number.ReplaceAllString(identifier.ReplaceAllString(line, "0"), "0")
	line = size.ReplaceAllString(duration.ReplaceAllString(line, "0s"), "0")
	line = plural.ReplaceAllString(hostList.ReplaceAllString(line, "${1}0"), "$1")
	line = stepHosts.ReplaceAllString(line, "$1 hosts ") // the hosts that end a step together share its line
	return elapsed.ReplaceAllString(line, "")
}

// Compare returns an error unless the output has the lines that the manual shows. Numbers may differ, and "..." matches
// anything. The rows of a report, of the warnings and of a table may have another order, since hosts work in parallel.
func Compare(shown, output string) error {
	_, err := matchLines(shown, splitLines(output))
	return err
}

// matchLines returns the lines that the manual shows, by their index in the output.
func matchLines(shown string, output []string) (map[int]string, error) {
	matched := map[int]string{}
	all := make([]string, len(output))
	for i, line := range output {
		all[i] = normalize(line)
	}
	unused := slices.Clone(all)
	heading, afterHeading, afterAll := "", 0, 0
	for _, line := range unwrap(splitLines(shown)) {
		if line == "" || line == gap {
			continue
		}
		next := afterAll
		if line[0] != ' ' {
			heading = line
		} else if !strings.HasPrefix(heading, "PLAN") && !changeLine.MatchString(line) {
			next = afterHeading
		}
		want := normalize(line)
		at := slices.IndexFunc(unused[next:], func(have string) bool { return have != "" && matches(want, have) })
		switch {
		case at >= 0:
			matched[next+at], unused[next+at] = line, ""
			if afterAll = max(afterAll, next+at+1); line == heading {
				afterHeading = afterAll
			}
		case changeLine.MatchString(line) && afterAll > 0 && matches(want, all[afterAll-1]): // on one line this time
		case !progress.MatchString(line):
			return nil, fmt.Errorf("the output lacks this line of the manual:\n%s", line)
		}
	}
	return matched, nil
}

// matches reports whether a line equals a pattern, in which "..." stands for any text.
func matches(pattern, line string) bool {
	head, tail, hasGap := strings.Cut(pattern, gap)
	if !hasGap {
		return line == pattern
	}
	rest, hasHead := strings.CutPrefix(line, head)
	for i := 0; hasHead && i <= len(rest); i++ {
		if matches(tail, rest[i:]) {
			return true
		}
	}
	return false
}

// unwrap joins the lines that wrapRemarks has broken.
func unwrap(lines []string) []string {
	var joined []string
	for i, line := range lines {
		text := strings.TrimLeft(line, " ")
		if last := len(joined) - 1; i > 0 && text != "" && line != text &&
			len(line)-len(text) == len(hostColumn.FindString(joined[last])) &&
			len(lines[i-1])+1+len(wordToWrap.FindString(text)) > maxColumns {
			joined[last] += " " + text
			continue
		}
		joined = append(joined, line)
	}
	return joined
}

// Refresh returns the lines that the manual shows as they are in this output, with "..." wherever it leaves lines out.
// A line that has "..." within it stays as it is. If the manual shows no line yet, or one that the output lacks, the
// result is that of Cut.
func Refresh(shown, output string) string {
	lines := splitLines(output)
	matched, err := matchLines(shown, lines)
	if err != nil || len(matched) == 0 {
		return Cut(output)
	}
	var kept []string
	isRemark := false
	for i, line := range lines {
		isRemark = isRemark || section.MatchString(line)
		old, isShown := matched[i]
		_, isNextShown := matched[i+1]
		followsGap := len(kept) > 0 && kept[len(kept)-1] == gap
		switch {
		case strings.Count(old, gap) > strings.Count(line, gap):
			kept = append(kept, old)
		case isShown && isRemark:
			kept = append(kept, wrapRemarks([]string{line})...)
		case isShown, line == "" && isNextShown && !followsGap:
			kept = append(kept, line)
		case !followsGap:
			kept = append(kept, gap)
		}
	}
	return joinLines(kept)
}
