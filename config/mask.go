package config

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// minSecret is the length from which a value is masked. Masking shorter values
// would garble every text, and values that short are not secret.
const minSecret = 4

// Masker replaces known secrets by ***. The zero value is ready to use, also by
// several goroutines.
type Masker struct {
	mu       sync.RWMutex
	patterns [][]byte // longest first
}

// Add adds secrets: as they are, line by line, and as base64, URLs, JSON,
// shells and SQL write them.
func (m *Masker) Add(values ...string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	known := map[string]bool{}
	for _, p := range m.patterns {
		known[string(p)] = true
	}
	for _, value := range values {
		for _, form := range forms(value) {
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

// Mask returns a text without the known secrets in any of their forms. Where
// secrets overlap, everything that they cover is replaced.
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
			masked = append(append(masked, text[end:s.from]...), hidden...)
		}
		end = max(end, s.to)
	}
	return append(masked, text[end:]...)
}

// forms returns the ways in which a value can appear in a text.
func forms(value string) []string {
	if len(value) < minSecret {
		return nil
	}
	list := []string{value}
	for _, line := range strings.FieldsFunc(value, breaks) {
		if line = strings.TrimSpace(line); line != value && len(line) >= minSecret {
			list = append(list, line)
		}
	}
	for _, plain := range slices.Clone(list) {
		list = append(list, written(plain)...)
	}
	return list
}

// breaks reports whether some program begins a new line at a character.
func breaks(r rune) bool {
	return r == '\n' || r == '\r' || r == 0x85 || r == 0x2028 || r == 0x2029
}

func written(value string) []string {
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
	list = append(list, inYAML(value)...)
	for _, form := range slices.Clone(list) {
		if upper := upperHex(form); upper != form {
			list = append(list, upper)
		}
	}
	return append(list, inBase64(value)...)
}

// inYAML returns the value as the YAML library writes it, in every style: it
// escapes characters that it takes for unprintable (an emoji, U+2028) in its
// own way.
func inYAML(value string) []string {
	var list []string
	for _, style := range []yaml.Style{0, yaml.DoubleQuotedStyle, yaml.SingleQuotedStyle} {
		text, err := yaml.Marshal(&yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value, Style: style})
		if err != nil {
			continue
		}
		// Where a long text is folded depends on its key and the line's length:
		// such a text is masked line by line.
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

// upperHex writes the hexadecimal digits of escapes in capitals, as some
// programs do.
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

// inBase64 returns the value in base64, alone and within a longer text
// (user:password). There it can begin at each of the three bytes of a group,
// and its first characters then depend on the text before it too.
func inBase64(value string) []string {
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
				text = text[:len(text)-1] // depends on the text after it
			}
			list = append(list, text)
		}
	}
	return list
}

// SecretsIn returns the values of all secrets below a Go value, and what sounds
// secret in its texts: a server's setting may hold a key, and diffs show those.
func SecretsIn(v any) []string {
	s := search{seen: map[visit]bool{}}
	s.in(reflect.ValueOf(v))
	return s.found
}

type search struct {
	seen  map[visit]bool
	found []string
}

// visit is a pointer that was followed. It has the type too, since a struct and
// its first field have the same address.
type visit struct {
	address uintptr
	of      reflect.Type
}

func (s *search) in(v reflect.Value) {
	if !v.IsValid() {
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		s.pointer(v)
	case reflect.Interface:
		s.in(v.Elem())
	case reflect.String:
		s.inText(v.String())
	case reflect.Struct:
		if is[Secret](v) {
			s.secret(v)
			return
		}
		for i := range v.NumField() {
			s.in(v.Field(i))
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			s.in(v.Index(i))
		}
	case reflect.Map:
		for entries := v.MapRange(); entries.Next(); {
			s.in(entries.Key())
			s.in(entries.Value())
			s.byKey(entries.Key(), entries.Value())
		}
	}
}

// byKey takes a text whose name sounds secret.
func (s *search) byKey(key, value reflect.Value) {
	if value.Kind() == reflect.Interface {
		value = value.Elem()
	}
	if key.Kind() == reflect.String && value.Kind() == reflect.String && SoundsSecret(key.String()) {
		s.take(value.String())
	}
}

// assigned is a value with the name before it, as in KEY=value.
var assigned = regexp.MustCompile(`([\w.-]+)["']?\s*[:=]\s*(?:"([^"]*)"|'([^']*)'|([^\s"']+))`)

func (s *search) inText(text string) {
	for _, found := range assigned.FindAllStringSubmatch(text, -1) {
		if SoundsSecret(found[1]) {
			s.take(found[2] + found[3] + found[4])
		}
	}
	for _, found := range userInfo.FindAllStringSubmatch(text, -1) {
		s.take(found[0][len(found[1]) : len(found[0])-1])
	}
}

// take leaves out what is so short that other texts contain it too.
func (s *search) take(text string) {
	if len(text) >= Shortest {
		s.found = append(s.found, text)
	}
}

func (s *search) pointer(v reflect.Value) {
	if at := (visit{v.Pointer(), v.Type()}); !v.IsNil() && !s.seen[at] {
		s.seen[at] = true
		s.in(v.Elem())
	}
}

// secret reads a secret without Interface: the field that holds it may be
// unexported.
func (s *search) secret(v reflect.Value) {
	if value := v.Field(0); !value.IsNil() && value.Elem().Len() > 0 {
		s.found = append(s.found, value.Elem().String())
	}
}
