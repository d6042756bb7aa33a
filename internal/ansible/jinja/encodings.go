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
	"github.com/google/uuid"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

var (
	notASCII  = regexp.MustCompile(`[^\x00-\x7e]`)
	markup    = regexp.MustCompile(`[<>&']`)
	validSalt = regexp.MustCompile(`^[./0-9A-Za-z]{1,16}$`)
)

func encodingFilters() table {
	const ofJSON = "indent sort_keys ensure_ascii separators"
	const ofYAML = "indent width sort_keys default_flow_style explicit_start"
	return table{
		"b64encode": fromStringFunc(func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }),
		"b64decode": fromStringFunc(func(s string) string { return string(must(base64.StdEncoding.DecodeString(s))) }),
		"hash":      stringBuiltin("hashtype", hashFilter), "checksum": stringBuiltin("", hashFilter),
		"sha1": stringBuiltin("", hashFilter),
		"md5":  stringBuiltin("", hashFilter), "password_hash": stringBuiltin("hashtype salt salt_size rounds", passwordHash),
		"e": fromStringFunc(html.EscapeString), "escape": fromStringFunc(html.EscapeString), "urlencode": stringBuiltin("",
			urlEncode),
		"urldecode": fromStringFunc(func(s string) string { return must(url.QueryUnescape(s)) }),
		"strftime":  stringBuiltin("second utc", timeFilter),
		"to_json":   stringBuiltin(ofJSON, toJSON), "to_nice_json": stringBuiltin(ofJSON, toJSON),
		"tojson": stringBuiltin("indent", func(c *call) string {
			return markup.ReplaceAllStringFunc(toJSON(c), escapeUTF16)
		}),
		"to_yaml": stringBuiltin(ofYAML, toYAML), "to_nice_yaml": stringBuiltin(ofYAML, toYAML),
		"from_json": {"", func(c *call) *yaml.Node { return must(value.FromJSON([]byte(c.input()))) }},
		"from_yaml": {"", fromYAML}, "to_datetime": {"format", toDatetime},
		"json_query": {"expr", jsonQuery}, "community.general.json_query": {"expr", jsonQuery},
		"to_uuid": stringBuiltin("namespace", func(c *call) string {
			const ofAnsible = "361E6D51-FAEC-444A-9079-341386DA8E2E"
			return uuid.NewSHA1(must(uuid.Parse(c.stringArg(0, ofAnsible))), []byte(c.input())).String()
		}),
	}
}

func hashFilter(c *call) string {
	name := c.stringArg(0, ifElse(c.name == "md5", "md5", "sha1"))
	start := map[string]func() hash.Hash{
		"md5": md5.New, "sha1": sha1.New, "sha224": sha256.New224, "sha256": sha256.New, "sha384": sha512.New384,
		"sha512": sha512.New,
	}[name]
	failUnless(start != nil, "pgrun does not support the hash type %q: use md5, sha1, sha256 or sha512", name)
	h := start()
	h.Write([]byte(c.input()))
	return hex.EncodeToString(h.Sum(nil))
}

// passwordHash implements the password_hash filter. The default number of rounds is the same as in Ansible.
func passwordHash(c *call) string {
	const maxRounds, maxHashes, maxLength = 1_000_000, 20, 256
	name := strings.TrimSuffix(c.stringArg(0, "sha512"), "_crypt")
	failUnless(name == "sha512" || name == "sha256", "password_hash supports only sha512 and sha256 in pgrun")
	salt, rounds := c.stringArg(1, rand.Text()[:min(max(c.intArg(2, 16), 1), 16)]),
		c.intArg(3, ifElse(name == "sha512", 656000, 535000))
	failUnless(validSalt.MatchString(salt), "the salt of password_hash must consist of at most 16 letters, digits, "+
		"dots and slashes")
	failUnless(rounds <= maxRounds && len(c.input()) <= maxLength,
		"password_hash accepts at most %d rounds and a password of at most %d bytes",
		maxRounds, maxLength)
	setting := ifElse(name == "sha512", "$6$", "$5$") + ifElse(rounds == 5000, "", fmt.Sprintf("rounds=%d$", rounds)) +
		salt
	began := time.Now()
	result := must(ifElse(name == "sha512", sha512_crypt.New, sha256_crypt.New)().Generate([]byte(c.input()),
		[]byte(setting)))
	if c.hashes++; c.hashes <= maxHashes { // hashing is slow by design, so extend the deadline
		c.deadline = c.deadline.Add(time.Since(began))
	}
	return result
}

func urlEncode(c *call) string {
	if c.in.Kind == yaml.ScalarNode {
		return strings.NewReplacer("+", "%20", "%2F", "/").Replace(url.QueryEscape(c.input()))
	}
	var parts []string
	for _, pair := range ifElse(isList(c.in), c.in.Content, pairsOf(c.in)) {
		failUnless(len(pair.Content) == 2, "urlencode accepts only a string, a mapping or a list of pairs")
		parts = append(parts, url.QueryEscape(Str(pair.Content[0]))+"="+url.QueryEscape(Str(pair.Content[1])))
	}
	return strings.Join(parts, "&")
}

func escapeUTF16(s string) string {
	result := ""
	for _, unit := range utf16.Encode([]rune(s)) {
		result += fmt.Sprintf(`\u%04x`, unit)
	}
	return result
}

type jsonWriter struct {
	strings.Builder
	step, comma, colon string
	sorted             bool
}

func toJSON(c *call) string {
	c.rejectOmit()
	indented := c.hasArg(0) || c.name == "to_nice_json"
	w := &jsonWriter{step: padString("", c.intArg(0, 4), "<", " "), comma: ifElse(indented, ",", ", "), colon: ": "}
	if w.sorted = c.boolArg(1, c.name != "to_json"); c.hasArg(3) {
		w.comma, w.colon = c.requireDefined(getItem(c.args[3], value.Int(0))).Value,
			c.requireDefined(getItem(c.args[3], value.Int(1))).Value
	}
	w.step = ifElse(indented, w.step, "")
	w.writeNode(c.in, ifElse(indented, "\n", ""))
	return ifElse(c.boolArg(2, true), notASCII.ReplaceAllStringFunc(w.String(), escapeUTF16), w.String())
}

func (w *jsonWriter) writeNode(v *yaml.Node, line string) {
	checkSize(w.Len() + len(line))
	if len(v.Content) == 0 {
		w.Write(value.JSON(v))
		return
	}
	if value.IsMap(v) && w.sorted {
		v = sortByKey(v)
	}
	w.WriteString(ifElse(isList(v), "[", "{"))
	for at, entry := range ifElse(isList(v), v.Content, pairsOf(v)) {
		w.WriteString(ifElse(at > 0, w.comma, "") + line + w.step)
		if value.IsMap(v) {
			w.WriteString(string(value.JSON(stringNode(entry.Content[0].Value))) + w.colon)
			entry = entry.Content[1]
		}
		w.writeNode(entry, line+w.step)
	}
	w.WriteString(line + ifElse(isList(v), "]", "}"))
}

func fromYAML(c *call) *yaml.Node {
	if !value.IsText(c.in) {
		return c.in
	}
	var document yaml.Node
	if failOnError(yaml.Unmarshal([]byte(c.input()), &document)); len(document.Content) == 0 {
		return value.Null()
	}
	size := 0
	var expand func(*yaml.Node, int)
	expand = func(n *yaml.Node, depth int) {
		size += itemBytes
		checkSize(size)
		failUnless(depth < maxDepth, "the YAML is nested too deeply, or contains itself")
		for _, inner := range ifElse(n.Alias == nil, n.Content, []*yaml.Node{n.Alias}) {
			expand(inner, depth+1)
		}
	}
	expand(&document, 0)
	return toTyped(document.Content[0], func(*yaml.Node) bool { return false })
}
