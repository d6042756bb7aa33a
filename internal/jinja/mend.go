package jinja

import (
	"reflect"
	"slices"
	"strings"

	"github.com/nikolalohinski/gonja/v2/builtins"
	"github.com/nikolalohinski/gonja/v2/exec"
	"github.com/nikolalohinski/gonja/v2/nodes"
	"github.com/nikolalohinski/gonja/v2/tokens"
)

// This file mends where the library differs from Ansible's Jinja in everyday expressions.

// mendTokens keeps backslashes in strings, as Ansible does. It also puts what follows "in" in parentheses: the
// library would read a in b | lower as (a in b) | lower, which is always true.
func mendTokens(list []*tokens.Token) []*tokens.Token {
	for at := 1; at < len(list); at++ {
		switch t := list[at]; {
		case t.Type == tokens.String:
			t.Val = strings.ReplaceAll(t.Val, `\`, `\\`)
		case t.Type == tokens.In && list[at-1].Type != tokens.Is:
			end := at + 1 + operand(list[at+1:])
			list = slices.Insert(list, end, &tokens.Token{Type: tokens.RightParenthesis, Val: ")"})
			list = slices.Insert(list, at+1, &tokens.Token{Type: tokens.LeftParenthesis, Val: "("})
		}
	}
	return list
}

// operand returns how many tokens the operand of a comparison has.
func operand(list []*tokens.Token) int {
	depth := 0
	ends := []tokens.Type{tokens.And, tokens.Or, tokens.Comma, tokens.Colon, tokens.VariableEnd}
	for at, t := range list {
		switch t.Type {
		case tokens.LeftParenthesis, tokens.LeftBracket, tokens.LeftBrace:
			depth++
		case tokens.RightParenthesis, tokens.RightBracket, tokens.RightBrace:
			depth--
		}
		keyword := t.Type == tokens.Name && (t.Val == "if" || t.Val == "else")
		if depth < 0 || depth == 0 && (keyword || slices.Contains(ends, t.Type)) {
			return at
		}
	}
	return len(list)
}

// mendTree mends all nodes below a value. The library's own walk does not enter expressions.
func mendTree(v reflect.Value, seen map[uintptr]bool) {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() || seen[v.Pointer()] { // a call has its object twice
			return
		}
		seen[v.Pointer()] = true
		mendTree(v.Elem(), seen)
		mendNode(v)
	case reflect.Interface:
		mendTree(v.Elem(), seen)
	case reflect.Struct:
		for _, field := range v.Fields() {
			mendTree(field, seen)
		}
	case reflect.Slice, reflect.Map:
		for _, item := range v.Seq2() {
			mendTree(item, seen)
		}
	}
}

func mendNode(v reflect.Value) {
	switch n := v.Interface().(type) {
	case *nodes.Call: // (a | b).split() has no object
		if method, ok := n.Func.(*nodes.GetAttribute); ok {
			n.Parent = method.Node
		}
	case *nodes.GetItem: // a[-1] is not found in a list of one
		if index, ok := n.Arg.(*nodes.UnaryExpression); ok && index.Negative {
			n.Node = &nodes.GetSlice{Location: n.Location, Node: n.Node, Start: index}
			n.Arg = &nodes.Integer{Location: index.Term.Position()}
		}
	case *nodes.FilteredExpression: // in a | lower | default(b), an undefined a does not reach default
		for len(n.Filters) > 1 {
			n.Expression = &nodes.FilteredExpression{Expression: n.Expression, Filters: n.Filters[:1]}
			n.Filters = n.Filters[1:]
		}
	}
}

// methods returns those of Python. The library's return a type of text that is equal to no other text.
func methods() exec.Methods {
	mended := map[string]exec.Method[string]{
		"split": func(_ string, value *exec.Value, args *exec.VarArgs) (any, error) {
			parts, err := split(value, args)
			return parts.Interface(), err
		},
	}
	for name := range strings.FieldsSeq(`capitalize casefold center endswith find format isalnum isalpha isdigit
		islower isupper join ljust lower lstrip partition removeprefix removesuffix replace rfind rjust rpartition
		rsplit rstrip splitlines startswith strip title upper zfill`) {
		method, _ := builtins.Methods.Str.Get(name)
		mended[name] = func(self string, value *exec.Value, args *exec.VarArgs) (any, error) {
			if name == "replace" && len(args.Args) == 2 {
				return strings.ReplaceAll(self, args.Args[0].String(), args.Args[1].String()), nil
			}
			result, err := method(self, value, args)
			return exec.AsValue(result).ToGoSimpleType(false), err
		}
	}
	all := builtins.Methods
	all.Str = exec.NewMethodSet(mended)
	return all
}

// onlyUndefined keeps default from hiding other errors.
func onlyUndefined(e *exec.Evaluator, in *exec.Value, args *exec.VarArgs) *exec.Value {
	if in.IsError() && !undefined.MatchString(in.Error()) {
		return in
	}
	original, _ := builtins.Filters.Get("default")
	return original(e, in, args)
}
