package variables

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/shellwords"
)

// sequenceShortcut matches START-END/STRIDE:FORMAT, of which only END is required.
var sequenceShortcut = regexp.MustCompile(`^(?:(\d\w*)-)?(\d\w*)(?:/(\d\w*))?(?::(.+))?$`)

func (c call) lookupSequence() ([]*yaml.Node, error) {
	if len(c.terms) == 0 {
		return expandSequence(c.options)
	}
	var all []*yaml.Node
	for _, term := range c.terms {
		options, err := parseSequence(term.Value)
		if err != nil {
			return nil, err
		}
		items, err := expandSequence(value.Join(c.options, options))
		if err != nil {
			return nil, err
		}
		all = append(all, items...)
	}
	return all, nil
}

func parseSequence(term string) (*yaml.Node, error) {
	options, names := value.Map(), []string{"start", "end", "stride", "format", "count"}
	if parts := sequenceShortcut.FindStringSubmatch(term); parts != nil {
		for at, part := range parts[1:] {
			if part != "" {
				value.Set(options, names[at], value.Text(part))
			}
		}
		return options, nil
	}
	words, _ := shellwords.Split(term) // with an open quote, the end is reported as missing
	for _, word := range words {
		name, text, _ := strings.Cut(word, "=")
		if !slices.Contains(names, name) {
			return nil, fmt.Errorf("sequence has no argument %q: write start=1 end=3", word)
		}
		value.Set(options, name, value.Text(text))
	}
	return options, nil
}

// sequence is an arithmetic progression.
type sequence struct{ start, stride, count int }

func decodeSequence(options *yaml.Node) (sequence, error) {
	s, end := sequence{start: 1, stride: 1}, 0
	for name, into := range map[string]*int{"start": &s.start, "stride": &s.stride, "count": &s.count, "end": &end} {
		if n := value.Get(options, name); n != nil {
			var err error
			if *into, err = strconv.Atoi(n.Value); err != nil {
				return s, fmt.Errorf("sequence: %s must be an integer, not %q", name, n.Value)
			}
		}
	}
	counted := value.Get(options, "count") != nil
	switch {
	case counted == (value.Get(options, "end") != nil):
		return s, errors.New(`sequence needs either "end" or "count"`)
	case s.stride == 0, counted && s.count == 0:
		return sequence{}, nil
	case counted:
		end = s.start + s.count*s.stride - 1
	}
	if (end-s.start)*s.stride < 0 {
		return s, errors.New("sequence never reaches its end: change the sign of stride")
	}
	if s.count = (end-s.start)/s.stride + 1; s.count > maxItems {
		return s, fmt.Errorf("sequence yields more than %d items", maxItems)
	}
	return s, nil
}

func expandSequence(options *yaml.Node) ([]*yaml.Node, error) {
	s, err := decodeSequence(options)
	if err != nil {
		return nil, err
	}
	var items []*yaml.Node
	format := cmp.Or(value.Get(options, "format"), value.Text("%d")).Value
	for at := range s.count {
		text, err := jinja.Format(format, value.Int(s.start+at*s.stride))
		if err != nil {
			return nil, err
		}
		items = append(items, value.Text(text))
	}
	return items, nil
}

func flattenAll(nodes []*yaml.Node) (items []*yaml.Node) {
	for _, n := range nodes {
		switch {
		case value.IsNull(n):
			return items
		case n.Kind == yaml.SequenceNode:
			items = append(items, flattenAll(n.Content)...)
		default:
			items = append(items, n)
		}
	}
	return items
}

func (c call) lookupIndexed() (pairs []*yaml.Node, _ error) {
	for at, item := range flattenOnce(c.terms) {
		pairs = append(pairs, value.List(value.Int(at), item))
	}
	return pairs, nil
}

func (c call) lookupTogether() (rows []*yaml.Node, _ error) {
	longest := 0
	for _, term := range c.terms {
		if term.Kind != yaml.SequenceNode {
			return nil, errors.New("together requires lists")
		}
		longest = max(longest, len(term.Content))
	}
	for at := range longest {
		row := slices.Repeat([]*yaml.Node{value.Null()}, len(c.terms))
		for column, term := range c.terms {
			if at < len(term.Content) {
				row[column] = term.Content[at]
			}
		}
		rows = append(rows, value.List(flattenOnce(row)...))
	}
	return rows, nil
}

func (c call) lookupSubelements() ([]*yaml.Node, error) {
	if len(c.terms) < 2 {
		return nil, errors.New("subelements requires two arguments: a list, and the key under which each item holds its " +
			"sublist")
	}
	var pairs []*yaml.Node
	for at, item := range c.terms[0].Content {
		isKey := value.IsMap(c.terms[0]) && at%2 == 0
		if isKey || boolOption(c.terms[0], "skipped", false) || boolOption(item, "skipped", false) {
			continue
		}
		inner := item
		for key := range strings.SplitSeq(c.terms[1].Value, ".") {
			inner = value.Get(inner, key)
		}
		if inner == nil && !boolOption(c.terms[len(c.terms)-1], "skip_missing", false) {
			return nil, fmt.Errorf("subelements: an item has no key %q", c.terms[1].Value)
		}
		for _, element := range flattenOnce([]*yaml.Node{inner}) {
			pairs = append(pairs, value.List(item, element))
		}
	}
	return pairs, nil
}
