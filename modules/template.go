package modules

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"text/template"

	"github.com/Masterminds/sprig/v3"

	"github.com/pgrun/pgrun/config"
)

// Template is a file rendered from a text/template, with sprig's deterministic functions and `reveal` for secrets.
// Using a name that is not in Data is an error.
type Template struct {
	Path string
	Text string
	Data any
	Attributes
	Validate []string
}

func (m Template) String() string { return "file " + m.Path }

// Check renders the text and compares it as File does.
func (m Template) Check(ctx context.Context, r Reader) (*Change, error) {
	content, err := Render(path.Base(m.Path), m.Text, m.Data)
	if err != nil {
		return nil, err
	}
	return File{Path: m.Path, Content: content, Attributes: m.Attributes, Validate: m.Validate}.Check(ctx, r)
}

// Render executes a text/template with [Functions]. The name identifies the template in errors. Render fails if the
// template uses a key that data lacks, prints null without a default, or prints a secret without `reveal`.
func Render(name, text string, data any) (string, error) {
	t, err := template.New(name).Option("missingkey=error").Funcs(templateFunctions()).Parse(text)
	if err != nil {
		return "", err
	}
	var out bytes.Buffer
	if err := t.Execute(&out, data); err != nil {
		return "", err
	}
	for _, sign := range []struct{ text, why string }{
		{config.Secret{}.String(), "use {{ reveal .X }} to print a secret"},
		{"<no value>", `the value is null or missing; {{ .X | default "..." }} gives it a value`},
	} {
		if before, _, found := strings.Cut(out.String(), sign.text); found {
			line := 1 + strings.Count(before, "\n")
			return "", fmt.Errorf("template: %s: line %d of the result contains %s: %s", name, line, sign.text, sign.why)
		}
	}
	return out.String(), nil
}

// templateFunctions returns the template functions: `reveal` and sprig's pure functions, which give the same result on
// every machine and in every run.
func templateFunctions() template.FuncMap {
	funcs := sprig.HermeticTxtFuncMap()
	for _, name := range []string{
		// depend on the clock or the time zone
		"ago", "must_date_modify", "mustDateModify", "toDate", "mustToDate",
		// use random numbers, including salts and keys
		"randInt", "shuffle", "bcrypt", "htpasswd", "encryptAES", "decryptAES", "derivePassword",
		"genPrivateKey", "genCA", "genCAWithKey", "genSelfSignedCert", "genSelfSignedCertWithKey",
		"genSignedCert", "genSignedCertWithKey", "buildCustomCert",
		// depend on the platform that pgrun was built for
		"osBase", "osClean", "osDir", "osExt", "osIsAbs",
	} {
		delete(funcs, name)
	}
	funcs["keys"] = sortedKeys // sprig's order is random
	funcs["values"] = sortedValues
	funcs["reveal"] = revealSecret
	return funcs
}

func sortedKeys(tables ...map[string]any) []string {
	var keys []string
	for _, table := range tables {
		keys = append(keys, slices.Sorted(maps.Keys(table))...)
	}
	return keys
}

func sortedValues(table map[string]any) []any {
	values := make([]any, 0, len(table))
	for _, key := range sortedKeys(table) {
		values = append(values, table[key])
	}
	return values
}

func revealSecret(secret config.Secret) (string, error) {
	if !secret.IsSet() {
		return "", errors.New("the secret is not set")
	}
	return secret.Reveal(), nil
}
