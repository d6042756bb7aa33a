package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"strings"
)

const module = "github.com/pgrun/pgrun/"

// commentIndex holds the doc comments of the source under root. The key is "" for a package comment and "Type.Field"
// for a struct field.
type commentIndex struct {
	root   string
	parsed map[string]map[string]string // by import path
}

// lookup returns the comment on a struct field, or the package comment if field is "".
func (c *commentIndex) lookup(t reflect.Type, field string) (string, error) {
	if c.parsed[t.PkgPath()] == nil {
		found, err := c.parsePackage(t.PkgPath())
		if err != nil {
			return "", err
		}
		c.parsed[t.PkgPath()] = found
	}
	if field != "" {
		field = t.Name() + "." + field
	}
	return c.parsed[t.PkgPath()][field], nil
}

func (c *commentIndex) parsePackage(path string) (map[string]string, error) {
	rest, ours := strings.CutPrefix(path, module)
	if !ours {
		return nil, fmt.Errorf("%s is not a pgrun package, so its types cannot be used as keys", path)
	}
	names, err := filepath.Glob(filepath.Join(c.root, rest, "*.go"))
	if err != nil {
		return nil, err
	}
	found := map[string]string{}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
		if err != nil {
			return nil, err
		}
		if text := file.Doc.Text(); text != "" {
			found[""] = text
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if declared, ok := n.(*ast.TypeSpec); ok {
				indexFields(found, declared)
			}
			return true
		})
	}
	return found, nil
}

func indexFields(found map[string]string, declared *ast.TypeSpec) {
	fields, ok := declared.Type.(*ast.StructType)
	if !ok {
		return
	}
	for _, f := range fields.Fields.List {
		for _, name := range f.Names {
			found[declared.Name.Name+"."+name.Name] = f.Doc.Text()
		}
	}
}
