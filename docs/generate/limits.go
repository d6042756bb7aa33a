package main

import (
	_ "embed"
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strconv"
	"strings"
	"text/template"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

//go:embed limits.md.tmpl
var limitsPage string

// renderLimits fills in the page's constants, each named DIRECTORY.NAME below root.
func renderLimits(root string) (string, error) {
	formatWith := func(format func(int64) string) func(string) (string, error) {
		return func(place string) (string, error) {
			dir, name, _ := strings.Cut(place, ".")
			constants, err := parseConstants(filepath.Join(root, dir))
			if err != nil {
				return "", err
			}
			value, err := constants.eval(name)
			return format(value), err
		}
	}
	page, err := template.New("limits.md").Funcs(template.FuncMap{
		"count": formatWith(formatCount), "size": formatWith(formatSize),
		"time": formatWith(func(n int64) string { return fmt.Sprintf("%.0f s", time.Duration(n).Seconds()) }),
	}).Parse(limitsPage)
	if err != nil {
		return "", err
	}
	var text strings.Builder
	err = page.Execute(&text, nil)
	return text.String(), err
}

func formatCount(n int64) string {
	if n < 1000 {
		return strconv.FormatInt(n, 10)
	}
	return fmt.Sprintf("%s,%03d", formatCount(n/1000), n%1000)
}

func formatSize(bytes int64) string {
	if bytes%(1<<20) == 0 {
		return formatCount(bytes>>20) + " MiB"
	}
	return formatCount(bytes>>10) + " KiB"
}

// parseSources returns the files of a package, without its tests.
func parseSources(dir string) (files []*ast.File, _ error) {
	paths, _ := filepath.Glob(filepath.Join(dir, "*.go")) // the pattern is well-formed
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	return files, nil
}

// constantTable has the expressions of a package's constants, by name.
type constantTable map[string]ast.Expr

// parseConstants reads the source of a package, since most limits are not exported.
func parseConstants(dir string) (constantTable, error) {
	constants := constantTable{}
	files, err := parseSources(dir)
	for _, file := range files {
		ast.Inspect(file, func(n ast.Node) bool {
			if spec, is := n.(*ast.ValueSpec); is && len(spec.Values) == 1 {
				constants[spec.Names[0].Name] = spec.Values[0]
			}
			_, isFunction := n.(*ast.FuncDecl)
			return !isFunction
		})
	}
	return constants, err
}

var constantName = regexp.MustCompile(`\b[A-Za-z][\w.]*`)

func (c constantTable) eval(name string) (int64, error) {
	if name == "time.Second" {
		return int64(time.Second), nil
	}
	if c[name] == nil {
		return 0, fmt.Errorf("there is no constant %s", name)
	}
	text := constantName.ReplaceAllStringFunc(types.ExprString(c[name]), func(inner string) string {
		value, err := c.eval(inner)
		if err != nil {
			return inner // Eval reports it
		}
		return fmt.Sprint(value)
	})
	result, err := types.Eval(token.NewFileSet(), nil, token.NoPos, text)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", name, err)
	}
	number, _ := constant.Int64Val(result.Value)
	return number, nil
}
