package redact

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// minSecret is the minimum length of a masked value. Masking shorter values would garble all output, and such values
// are not secret anyway.
const minSecret = 4

// Masker replaces known secrets with ***. The zero value is ready to use and safe for concurrent use.
type Masker struct {
	mu       sync.RWMutex
	patterns [][]byte // longest first
}

// Add registers secrets to mask. A secret is masked both as a whole and line by line. Its base64, URL, JSON, shell and
// SQL encodings are masked too.
func (m *Masker) Add(values ...string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	known := map[string]bool{}
	for _, p := range m.patterns {
		known[string(p)] = true
	}
	for _, value := range values {
		for _, form := range maskedForms(value) {
			if len(form) >= minSecret && !known[form] {
				known[form] = true
				m.patterns = append(m.patterns, []byte(form))
			}
		}
	}
	slices.SortFunc(m.patterns, func(a, b []byte) int {
		return cmp.Or(cmp.Compare(len(b), len(a)), bytes.Compare(a, b))
	})
}

// Mask returns text with all forms of the known secrets replaced. Overlapping secrets are replaced completely.
func (m *Masker) Mask(text []byte) []byte {
	m.mu.RLock()
	defer m.mu.RUnlock()
	type span struct{ from, to int }
	var spans []span
	for _, p := range m.patterns {
		for from := 0; ; {
			at := bytes.Index(text[from:], p)
			if at < 0 {
				break
			}
			spans = append(spans, span{from + at, from + at + len(p)})
			from += at + 1
		}
	}
	if len(spans) == 0 {
		return text
	}
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	var masked []byte
	end := 0
	for _, s := range spans {
		if s.from > end || end == 0 {
			masked = append(append(masked, text[end:s.from]...), Hidden...)
		}
		end = max(end, s.to)
	}
	return append(masked, text[end:]...)
}

// maskedForms returns the forms in which a value can appear in output.
func maskedForms(value string) []string {
	if len(value) < minSecret {
		return nil
	}
	list := []string{value}
	for _, line := range strings.FieldsFunc(value, isLineBreak) {
		if line = strings.TrimSpace(line); line != value && len(line) >= minSecret {
			list = append(list, line)
		}
	}
	for _, plain := range slices.Clone(list) {
		list = append(list, escapedForms(plain)...)
	}
	return list
}

// isLineBreak reports whether r is a character that some programs treat as a line break.
func isLineBreak(r rune) bool {
	return r == '\n' || r == '\r' || r == 0x85 || r == 0x2028 || r == 0x2029
}

func escapedForms(value string) []string {
	list := []string{
		url.QueryEscape(value), url.PathEscape(value),
		strings.ReplaceAll(value, `'`, `'\''`),
		strings.ReplaceAll(value, `'`, `'"'"'`),
		strings.ReplaceAll(value, `'`, `''`),
		strings.ReplaceAll(strings.ReplaceAll(value, `\`, `\\`), `'`, `''`),
		strings.ReplaceAll(strings.ReplaceAll(value, `\`, `\\`), `'`, `\'`),
		shellEscape(value),
		trimQuotes(strconv.Quote(value)),
	}
	for _, html := range []bool{true, false} {
		var text bytes.Buffer
		encoder := json.NewEncoder(&text)
		encoder.SetEscapeHTML(html)
		if encoder.Encode(value) == nil {
			list = append(list, trimQuotes(strings.TrimSpace(text.String())))
		}
	}
	list = append(list, trimQuotes(strconv.QuoteToASCII(value)))
	list = append(list, yamlForms(value)...)
	for _, form := range slices.Clone(list) {
		if upper := upperHex(form); upper != form {
			list = append(list, upper)
		}
	}
	return append(list, base64Forms(value)...)
}

// yamlForms returns the value as the YAML library writes it in each style. The library has its own escapes for
// characters that it considers unprintable, such as emoji and U+2028.
func yamlForms(value string) []string {
	var list []string
	for _, style := range []yaml.Style{0, yaml.DoubleQuotedStyle, yaml.SingleQuotedStyle} {
		text, err := yaml.Marshal(&yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value, Style: style})
		if err != nil {
			continue
		}
		// Skip folded strings, because the fold position depends on the key and the line length. They are masked line by
		// line.
		form := strings.TrimSpace(string(text))
		if len(form) > 2 && (form[0] == '"' || form[0] == '\'') {
			form = trimQuotes(form)
		}
		if !strings.Contains(form, "\n") {
			list = append(list, form)
		}
	}
	return list
}

var hexEscape = regexp.MustCompile(`\\x[0-9a-f]{2}|\\u[0-9a-f]{4}|\\U[0-9a-f]{8}|%[0-9a-fA-F]{2}`)

// upperHex changes the case of the hexadecimal digits in escapes, because programs differ in which case they use.
func upperHex(text string) string {
	return hexEscape.ReplaceAllStringFunc(text, func(escape string) string {
		if escape[0] == '%' {
			return strings.ToLower(escape)
		}
		return escape[:2] + strings.ToUpper(escape[2:])
	})
}

func trimQuotes(text string) string { return text[1 : len(text)-1] }

// shellEscape writes a value as a shell word in double quotes.
func shellEscape(value string) string {
	return strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`").Replace(value)
}

// base64Forms returns the ways in which a value can appear in base64, alone or inside a longer string such as
// user:password.
func base64Forms(value string) []string {
	// An embedded value has three encodings, one for each offset in a 3-byte group. Its first encoded characters also
	// depend on the preceding text.
	var list []string
	for _, encoding := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
		list = append(list, encoding.EncodeToString([]byte(value)))
		if len(value) < 8 {
			continue
		}
		for offset, foreign := range []int{0, 2, 3} {
			padded := append(make([]byte, offset), value...)
			text := encoding.EncodeToString(padded)[foreign:]
			if len(padded)%3 != 0 {
				text = text[:len(text)-1] // the last character depends on the following text
			}
			list = append(list, text)
		}
	}
	return list
}

// Hidden is shown in place of a secret.
const Hidden = "***"

// MinSecret is the minimum length of a role's secret, in bytes. A shorter one cannot be masked reliably, because it
// also occurs in other words.
const MinSecret = 8
