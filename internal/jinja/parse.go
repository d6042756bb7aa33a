package jinja

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/nikolalohinski/gonja/v2/exec"
	"github.com/nikolalohinski/gonja/v2/nodes"
	"github.com/nikolalohinski/gonja/v2/parser"
	"github.com/nikolalohinski/gonja/v2/tokens"
)

// parse knows no statements, so nothing can include a file.
func (e *Expression) parse(source string) ([]nodes.Node, error) {
	var list []*tokens.Token
	stream := tokens.LexAll(source, settings())
	for !stream.End() {
		list = append(list, stream.Next())
	}
	if stream.IsError() {
		return nil, errors.New("a quote or bracket is not closed, or a character is out of place")
	}
	if err := e.checkNames(list); err != nil {
		return nil, err
	}
	stream = tokens.NewStream(append(mendTokens(list), stream.Current()))
	root, err := parser.NewParser("", stream, settings(), nil, exec.NewControlStructureSet(nil)).Parse()
	if syntax, ok := errors.AsType[*parser.SyntaxError](err); ok {
		return nil, fmt.Errorf("syntax error near %q: %s", syntax.Raw, strings.TrimSuffix(syntax.Message, "."))
	}
	if err != nil {
		return nil, err
	}
	mendTree(reflect.ValueOf(root.Nodes), map[uintptr]bool{})
	return slices.DeleteFunc(root.Nodes, func(n nodes.Node) bool { _, ok := n.(*nodes.Comment); return ok }), nil
}

// checkNames finds unknown filters and tests, which the library notices only when it gets there.
func (e *Expression) checkNames(list []*tokens.Token) error {
	list = slices.DeleteFunc(slices.Clone(list), func(t *tokens.Token) bool { return t.Type == tokens.Not })
	for at := 1; at < len(list); at++ {
		switch before, name := list[at-1].Type, list[at]; {
		case name.Type != tokens.Name:
		case before == tokens.Pipe && !e.filters.Exists(name.Val):
			return fmt.Errorf("pgrun has no filter %q", name.Val)
		case before == tokens.Is && !e.tests.Exists(name.Val):
			return fmt.Errorf("pgrun has no test %q", name.Val)
		}
	}
	return nil
}
