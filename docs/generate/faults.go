package main

import (
	_ "embed"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"text/template"
)

//go:embed faults.md.tmpl
var faultsPage string

// renderFaults fills in the page's sections. Each is a block of codes in internal/fault, and has that block's comment
// as its title.
func renderFaults(root string) (string, error) {
	sections, err := parseFaultSections(filepath.Join(root, "internal/fault"))
	if err != nil {
		return "", err
	}
	page, err := template.New("troubleshooting.md").Funcs(template.FuncMap{
		"section": func(title string) (string, error) {
			entries, found := sections[title]
			if !found {
				return "", fmt.Errorf("internal/fault has no block of codes with the comment %q", title)
			}
			delete(sections, title)
			return "\n## " + title + "\n" + entries, nil
		},
	}).Parse(faultsPage)
	if err != nil {
		return "", err
	}
	var text strings.Builder
	if err := page.Execute(&text, nil); err != nil {
		return "", err
	}
	if len(sections) > 0 {
		return "", fmt.Errorf("faults.md.tmpl lacks the sections %q", slices.Sorted(maps.Keys(sections)))
	}
	return text.String(), nil
}

// parseFaultSections returns the entries of each block of constants, by its title.
func parseFaultSections(dir string) (map[string]string, error) {
	sections := map[string]string{}
	files, err := parseSources(dir)
	for _, file := range files {
		for _, declaration := range file.Decls {
			block, is := declaration.(*ast.GenDecl)
			if !is || block.Tok != token.CONST {
				continue
			}
			title := strings.TrimSuffix(block.Doc.Text(), ".\n")
			for _, spec := range block.Specs {
				if code, is := spec.(*ast.ValueSpec); is {
					name := strings.Trim(types.ExprString(code.Values[0]), `"`)
					sections[title] += "\n### " + name + "\n\n" + code.Doc.Text()
				}
			}
		}
	}
	return sections, err
}
