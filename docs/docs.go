// Package docs carries the generated reference of the roles in the binary:
// the pages in roles/, which `go generate` writes from the roles' structs. It writes the other references too.
package docs

import "embed"

//go:generate go run ./generate

// reference has a page of Markdown for each role.
//
//go:embed roles/*.md
var reference embed.FS

// Role returns a role's part of the reference, as `pgrun role NAME` shows it,
// and whether it has one.
func Role(name string) (string, bool) {
	text, err := reference.ReadFile("roles/" + name + ".md")
	if err != nil {
		return "", false
	}
	return "#" + string(text), true // the output has always begun with "## NAME"
}
