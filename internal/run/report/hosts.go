package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// maxHostsWidth is the maximum width of a host list. Longer lists are written as inventory-style ranges, and truncated
// if still too long. A single name is never truncated.
const maxHostsWidth = 20

// formatHosts abbreviates a list of hosts: "db1 db2 db3", "db[1:100]" or "db1 db7 and 20 more".
func formatHosts(hosts []string) string {
	if len(hosts) < 2 {
		return strings.Join(hosts, "")
	}
	hosts = slices.SortedFunc(slices.Values(hosts), compareNatural)
	if all := strings.Join(hosts, " "); displayWidth(all) <= maxHostsWidth {
		return all
	}
	text, left := "", len(hosts)
	for _, r := range toRanges(hosts) {
		longer, rest := strings.TrimLeft(text+" "+r.String(), " "), left-r.count
		if text != "" && displayWidth(longer+moreSuffix(rest)) > maxHostsWidth {
			break
		}
		text, left = longer, rest
	}
	return text + moreSuffix(left)
}

func moreSuffix(hosts int) string {
	if hosts == 0 {
		return ""
	}
	return fmt.Sprintf(" and %d more", hosts)
}

// hostRange is one host, or several whose names differ only in a consecutive number.
type hostRange struct {
	first, last   string
	before, after string // the text around the number
	count         int
}

// String returns the range in inventory syntax: "db[1:3]".
func (s hostRange) String() string {
	if s.count == 1 {
		return s.first
	}
	number := func(name string) string { return name[len(s.before) : len(name)-len(s.after)] }
	return s.before + "[" + number(s.first) + ":" + number(s.last) + "]" + s.after
}

// toRanges merges sorted, consecutively numbered names into ranges.
func toRanges(hosts []string) []hostRange {
	var list []hostRange
	for _, host := range hosts {
		if len(list) > 0 {
			s := &list[len(list)-1]
			before, after, ok := isSuccessor(s.last, host)
			if ok && (s.count == 1 || s.before == before && s.after == after) {
				s.last, s.before, s.after, s.count = host, before, after, s.count+1
				continue
			}
		}
		list = append(list, hostRange{first: host, last: host, count: 1})
	}
	return list
}

// isSuccessor reports whether b follows a in a numbered series, as db2 follows db1. It also returns the text before and
// after the number.
func isSuccessor(a, b string) (before, after string, ok bool) {
	minLen := min(len(a), len(b))
	start, end := 0, 0
	for start < minLen && a[start] == b[start] {
		start++
	}
	for start > 0 && isDigit(a[start-1]) {
		start--
	}
	for end < minLen-start && a[len(a)-1-end] == b[len(b)-1-end] {
		end++
	}
	for end > 0 && isDigit(a[len(a)-end]) {
		end--
	}
	from, to := a[start:len(a)-end], b[start:len(b)-end]
	number, err := strconv.ParseUint(from, 10, 32)
	return a[:start], a[len(a)-end:], err == nil && fmt.Sprintf("%0*d", len(from), number+1) == to
}

// compareNatural compares names in natural order: db2 comes before db10.
func compareNatural(a, b string) int {
	for a != "" && b != "" {
		x, y := leadingChunk(a), leadingChunk(b)
		if isDigit(x[0]) && isDigit(y[0]) {
			m, n := strings.TrimLeft(x, "0"), strings.TrimLeft(y, "0")
			if order := cmp.Or(cmp.Compare(len(m), len(n)), cmp.Compare(m, n)); order != 0 {
				return order
			}
		}
		if x != y {
			return cmp.Compare(x, y)
		}
		a, b = a[len(x):], b[len(y):]
	}
	return cmp.Compare(a, b)
}

// leadingChunk returns the leading run of digits, or of non-digits, of a name.
func leadingChunk(name string) string {
	end := strings.IndexFunc(name, func(r rune) bool { return isDigit(byte(min(r, 0x7f))) != isDigit(name[0]) })
	if end < 0 {
		return name
	}
	return name[:end]
}

func isDigit(b byte) bool { return '0' <= b && b <= '9' }
