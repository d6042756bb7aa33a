package jinja

import (
	"crypto/md5"
	"crypto/rand"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"hash"
	"html"
	"net/url"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/GehirnInc/crypt/sha256_crypt"
	"github.com/GehirnInc/crypt/sha512_crypt"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

var (
	notASCII = regexp.MustCompile(`[^\x00-\x7e]`)
	markup   = regexp.MustCompile(`[<>&']`)
	salted   = regexp.MustCompile(`^[./0-9A-Za-z]{1,16}$`)
)

func encodingFilters() table {
	const ofJSON = "indent sort_keys ensure_ascii separators"
	const ofYAML = "indent width sort_keys default_flow_style explicit_start"
	return table{
		"b64encode": onText(func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }),
		"b64decode": onText(func(s string) string { return string(must(base64.StdEncoding.DecodeString(s))) }),
		"hash":      writes("hashtype", digest), "checksum": writes("", digest), "sha1": writes("", digest),
		"md5": writes("", digest), "password_hash": writes("hashtype salt salt_size rounds", passwordHash),
		"e": onText(html.EscapeString), "escape": onText(html.EscapeString), "urlencode": writes("", urlEncode),
		"urldecode": onText(func(s string) string { return must(url.QueryUnescape(s)) }),
		"strftime":  writes("second utc", timeFilter),
		"to_json":   writes(ofJSON, toJSON), "to_nice_json": writes(ofJSON, toJSON),
		"tojson":  writes("indent", func(c *call) string { return markup.ReplaceAllStringFunc(toJSON(c), codeUnits) }),
		"to_yaml": writes(ofYAML, toYAML), "to_nice_yaml": writes(ofYAML, toYAML),
		"from_json": {"", func(c *call) *yaml.Node { return must(value.FromJSON([]byte(c.text()))) }},
		"from_yaml": {"", fromYAML},
	}
}

func digest(c *call) string {
	name := c.str(0, pick(c.name == "md5", "md5", "sha1"))
	start := map[string]func() hash.Hash{
		"md5": md5.New, "sha1": sha1.New, "sha224": sha256.New224, "sha256": sha256.New, "sha384": sha512.New384,
		"sha512": sha512.New,
	}[name]
	need(start != nil, "pgrun has no hash %q: use md5, sha1, sha256 or sha512", name)
	h := start()
	h.Write([]byte(c.text()))
	return hex.EncodeToString(h.Sum(nil))
}

// passwordHash has the rounds of passlib, which Ansible uses.
func passwordHash(c *call) string {
	const mostRounds, mostHashes, mostLength = 1_000_000, 20, 256
	name := strings.TrimSuffix(c.str(0, "sha512"), "_crypt")
	need(name == "sha512" || name == "sha256", "password_hash has only sha512 and sha256 in pgrun")
	salt, rounds := c.str(1, rand.Text()[:min(max(c.int(2, 16), 1), 16)]), c.int(3, pick(name == "sha512", 656000, 535000))
	need(salted.MatchString(salt), "the salt of password_hash is at most 16 letters, digits, dots and slashes")
	need(rounds <= mostRounds && len(c.text()) <= mostLength, "password_hash takes at most %d rounds and %d bytes",
		mostRounds, mostLength)
	setting := pick(name == "sha512", "$6$", "$5$") + pick(rounds == 5000, "", fmt.Sprintf("rounds=%d$", rounds)) + salt
	began := time.Now()
	made := must(pick(name == "sha512", sha512_crypt.New, sha256_crypt.New)().Generate([]byte(c.text()), []byte(setting)))
	if c.hashes++; c.hashes <= mostHashes { // it is slow by design
		c.deadline = c.deadline.Add(time.Since(began))
	}
	return made
}

func urlEncode(c *call) string {
	if c.in.Kind == yaml.ScalarNode {
		return strings.NewReplacer("+", "%20", "%2F", "/").Replace(url.QueryEscape(c.text()))
	}
	var parts []string
	for _, pair := range pick(isList(c.in), c.in.Content, pairs(c.in)) {
		need(len(pair.Content) == 2, "urlencode takes a text, a mapping or pairs")
		parts = append(parts, url.QueryEscape(Str(pair.Content[0]))+"="+url.QueryEscape(Str(pair.Content[1])))
	}
	return strings.Join(parts, "&")
}

func codeUnits(s string) string {
	made := ""
	for _, unit := range utf16.Encode([]rune(s)) {
		made += fmt.Sprintf(`\u%04x`, unit)
	}
	return made
}

type jsonWriter struct {
	strings.Builder
	step, comma, colon string
	sorted             bool
}

func toJSON(c *call) string {
	indented := c.has(0) || c.name == "to_nice_json"
	w := &jsonWriter{step: pad("", c.int(0, 4), "<", " "), comma: pick(indented, ",", ", "), colon: ": "}
	if w.sorted = c.flag(1, c.name != "to_json"); c.has(3) {
		w.comma, w.colon = c.defined(item(c.args[3], value.Int(0))).Value, c.defined(item(c.args[3], value.Int(1))).Value
	}
	w.step = pick(indented, w.step, "")
	w.write(c.in, pick(indented, "\n", ""))
	return pick(c.flag(2, true), notASCII.ReplaceAllStringFunc(w.String(), codeUnits), w.String())
}

func (w *jsonWriter) write(v *yaml.Node, line string) {
	fits(w.Len() + len(line))
	if len(v.Content) == 0 {
		w.Write(value.JSON(v))
		return
	}
	if value.IsMap(v) && w.sorted {
		v = byKey(v)
	}
	w.WriteString(pick(isList(v), "[", "{"))
	for at, entry := range pick(isList(v), v.Content, pairs(v)) {
		w.WriteString(pick(at > 0, w.comma, "") + line + w.step)
		if value.IsMap(v) {
			w.WriteString(string(value.JSON(text(entry.Content[0].Value))) + w.colon)
			entry = entry.Content[1]
		}
		w.write(entry, line+w.step)
	}
	w.WriteString(line + pick(isList(v), "]", "}"))
}

func fromYAML(c *call) *yaml.Node {
	if !value.IsText(c.in) {
		return c.in
	}
	var document yaml.Node
	if check(yaml.Unmarshal([]byte(c.text()), &document)); len(document.Content) == 0 {
		return value.Null()
	}
	size := 0
	var expand func(*yaml.Node, int)
	expand = func(n *yaml.Node, depth int) {
		size += itemBytes
		fits(size)
		need(depth < deepest, "the YAML is nested too deeply, or contains itself")
		for _, inner := range pick(n.Alias == nil, n.Content, []*yaml.Node{n.Alias}) {
			expand(inner, depth+1)
		}
	}
	expand(&document, 0)
	return typed(document.Content[0], func(*yaml.Node) bool { return false })
}
