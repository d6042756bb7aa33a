package inventory

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

var errHosts = fmt.Errorf("the inventory has more than %d hosts", maxHosts)

var withPort = regexp.MustCompile(`^(.*[^:]):(\d+)$`)

// expandEntry returns the names that a host entry expands to: "db[1:3]", "db[01:50:2]", "[a:c].example.org", each with
// an optional ":port".
func expandEntry(entry string, limit int) (names []string, port string, err error) {
	if parts := withPort.FindStringSubmatch(entry); parts != nil && !strings.HasSuffix(parts[1], "[") &&
		strings.Count(parts[1], "[") == strings.Count(parts[1], "]") {
		entry, port = parts[1], parts[2]
	}
	names, err = expandRange(entry, limit)
	return names, port, err
}

func expandRange(entry string, limit int) ([]string, error) {
	open, colon, end := strings.Index(entry, "["), strings.Index(entry, ":"), strings.Index(entry, "]")
	if open < 0 || colon < open || end < colon {
		if limit < 1 {
			return nil, errHosts
		}
		return []string{entry}, nil
	}
	items, err := rangeItems(entry[open+1:end], limit)
	if err != nil {
		return nil, fmt.Errorf("%q: %w", entry, err)
	}
	var names []string
	for _, item := range items {
		more, err := expandRange(entry[:open]+item+entry[end+1:], limit-len(names))
		if err != nil {
			return nil, err
		}
		names = append(names, more...)
	}
	return names, nil
}

// rangeItems returns the items of a range, begin:end or begin:end:step.
func rangeItems(text string, limit int) ([]string, error) {
	bounds := strings.Split(text, ":")
	if len(bounds) > 3 || bounds[1] == "" {
		return nil, fmt.Errorf("a range must have the form [begin:end] or [begin:end:step]")
	}
	step := 1
	if len(bounds) == 3 {
		var err error
		if step, err = strconv.Atoi(bounds[2]); err != nil || step < 1 {
			return nil, fmt.Errorf("the step of a range must be a positive number")
		}
	}
	if bounds[0] == "" {
		bounds[0] = "0"
	}
	from, to, format, err := parseRangeEnds(bounds[0], bounds[1])
	switch {
	case err != nil:
		return nil, err
	case from > to:
		return nil, fmt.Errorf("a range must begin with the smaller value")
	case (to-from)/step >= limit:
		return nil, errHosts
	}
	items := make([]string, (to-from)/step+1)
	for i := range items { // adding the step to the end could overflow
		items[i] = format(from + i*step)
	}
	return items, nil
}

// parseRangeEnds parses both ends of a range, which are letters or numbers.
func parseRangeEnds(begin, end string) (from, to int, format func(int) string, err error) {
	if len(begin) == 1 && len(end) == 1 {
		from, to = strings.Index(letters, begin), strings.Index(letters, end)
		if from >= 0 && to >= 0 {
			return from, to, func(i int) string { return letters[i : i+1] }, nil
		}
	}
	from, err = strconv.Atoi(begin)
	if err == nil {
		to, err = strconv.Atoi(end)
	}
	if err != nil || from < 0 {
		return 0, 0, nil, fmt.Errorf("the ends of a range must be two numbers or two letters")
	}
	if begin[0] != '0' || len(begin) == 1 {
		return from, to, strconv.Itoa, nil
	}
	if len(begin) != len(end) {
		return 0, 0, nil, fmt.Errorf("the ends of a range with leading zeros must be equally long, as in [01:10]")
	}
	return from, to, func(i int) string { return fmt.Sprintf("%0*d", len(begin), i) }, nil
}

// asIPv6 splits an IPv6 address from its optional port. It returns "" if the name is not an IPv6 address. An IPv6
// address cannot serve as a host name, because host patterns use the colon as a separator.
func asIPv6(name string) (address, port string) {
	if full, err := netip.ParseAddrPort(name); err == nil && full.Addr().Is6() {
		return full.Addr().String(), fmt.Sprintf(", ansible_port: %d", full.Port())
	}
	if bare, err := netip.ParseAddr(strings.Trim(name, "[]")); err == nil && bare.Is6() {
		return bare.String(), ""
	}
	return "", ""
}
