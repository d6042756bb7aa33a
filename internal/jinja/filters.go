package jinja

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/nikolalohinski/gonja/v2/builtins"
	"github.com/nikolalohinski/gonja/v2/exec"
)

// filters returns Jinja's filters and the commonest of Ansible.
func filters() *exec.FilterSet {
	return exec.NewFilterSet(map[string]exec.FilterFunction{}).Update(builtins.Filters).Update(
		exec.NewFilterSet(map[string]exec.FilterFunction{
			"bool": filter(toBool), "ternary": filter(ternary), "split": filter(split),
			"regex_replace": filter(regexReplace), "regex_search": filter(regexSearch),
			"default": onlyUndefined, "d": onlyUndefined,
		}))
}

// filter passes an undefined input on as the error that it is.
func filter(f func(*exec.Value, *exec.VarArgs) (*exec.Value, error)) exec.FilterFunction {
	return func(_ *exec.Evaluator, in *exec.Value, args *exec.VarArgs) *exec.Value {
		if in.IsError() {
			return in
		}
		out, err := f(in, args)
		if err != nil {
			return exec.AsValue(err)
		}
		return out
	}
}

func toBool(in *exec.Value, args *exec.VarArgs) (*exec.Value, error) {
	return exec.AsValue(slices.Contains([]string{"true", "yes", "on", "1"}, strings.ToLower(in.String()))), args.Take()
}

func ternary(in *exec.Value, args *exec.VarArgs) (*exec.Value, error) {
	switch {
	case len(args.Args) < 2 || len(args.Args) > 3:
		return nil, errors.New("it takes a value for true, one for false, and optionally one for none")
	case in.IsNil() && len(args.Args) == 3:
		return args.Args[2], nil
	case in.IsTrue():
		return args.Args[0], nil
	}
	return args.Args[1], nil
}

func split(in *exec.Value, args *exec.VarArgs) (*exec.Value, error) {
	var separator string
	var most int
	err := args.Take(exec.KeywordArgument("sep", exec.AsValue(""), exec.StringArgument(&separator)),
		exec.KeywordArgument("maxsplit", exec.AsValue(-1), exec.IntArgument(&most)))
	if most >= 0 {
		most++
	}
	if separator == "" {
		return exec.AsValue(strings.Fields(in.String())), err
	}
	return exec.AsValue(strings.SplitN(in.String(), separator, most)), err
}

// pattern takes a regular expression, and a replacement if one is wanted.
func pattern(args *exec.VarArgs, replacement *string) (*regexp.Regexp, error) {
	var text string
	var anyCase bool
	first := exec.PositionalArgument("pattern", nil, exec.StringArgument(&text))
	last := exec.KeywordArgument("ignorecase", exec.AsValue(false), exec.BoolArgument(&anyCase))
	var err error
	if replacement == nil {
		err = args.Take(first, last)
	} else {
		err = args.Take(first, exec.KeywordArgument("replacement", exec.AsValue(""), exec.StringArgument(replacement)), last)
	}
	if err != nil {
		return nil, err
	}
	if anyCase {
		text = "(?i)" + text
	}
	return regexp.Compile(text)
}

// reference is a group in a replacement of Python: \1 or \g<name>.
var reference = regexp.MustCompile(`\\+(?:(\d+)|g<(\w+)>)`)

func regexReplace(in *exec.Value, args *exec.VarArgs) (*exec.Value, error) {
	var replacement string
	re, err := pattern(args, &replacement)
	if err != nil {
		return nil, err
	}
	replacement = reference.ReplaceAllString(strings.ReplaceAll(replacement, "$", "$$"), "$${$1$2}")
	return exec.AsValue(re.ReplaceAllString(in.String(), replacement)), nil
}

func regexSearch(in *exec.Value, args *exec.VarArgs) (*exec.Value, error) {
	re, err := pattern(args, nil)
	if err != nil {
		return nil, err
	}
	if found := re.FindStringSubmatch(in.String()); found != nil {
		return exec.AsValue(found[0]), nil
	}
	return exec.AsValue(nil), nil
}

// tests returns Jinja's tests, and match and search of Ansible.
func tests() *exec.TestSet {
	return exec.NewTestSet(map[string]exec.TestFunction{}).Update(builtins.Tests).Update(
		exec.NewTestSet(map[string]exec.TestFunction{"in": within, "match": finds(true), "search": finds(false)}))
}

// within replaces the library's "in", for which something undefined is in nothing.
func within(_ *exec.Context, in *exec.Value, args *exec.VarArgs) (bool, error) {
	if in.IsError() {
		return false, in
	}
	return args.First().Contains(in), nil
}

func finds(atStart bool) exec.TestFunction {
	return func(_ *exec.Context, in *exec.Value, args *exec.VarArgs) (bool, error) {
		if in.IsError() {
			return false, in
		}
		re, err := pattern(args, nil)
		if err != nil {
			return false, err
		}
		found := re.FindStringIndex(in.String())
		return found != nil && (!atStart || found[0] == 0), nil
	}
}
