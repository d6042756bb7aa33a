package jinja

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/lists"
)

var (
	word      = regexp.MustCompile(`[\pL\pN_]+`)
	letters   = regexp.MustCompile(`\pL+`)
	titleWord = regexp.MustCompile(`[^-\s({\[<]+`)
	spaces    = regexp.MustCompile(`\s+`)
	shellSafe = regexp.MustCompile(`^[\w@%+=:,./-]+$`)
	extension = regexp.MustCompile(`(?s)^((?:.*/)?\.*[^./][^/]*)(\.[^./]*)$`)
	special   = regexp.MustCompile(`[()\[\]{}?*+\-|^$\\.&~#\s]`)
)

func textFilters() table {
	return table{
		"string": fromStringFunc(strings.Clone), "safe": fromStringFunc(strings.Clone),
		"capitalize": fromStringFunc(capitalizeWord),
		"lower":      fromStringFunc(toLower), "upper": fromStringFunc(toUpper),
		"title": fromStringFunc(func(s string) string { return titleWord.ReplaceAllStringFunc(s, capitalizeWord) }),
		"trim":  stringBuiltin("chars", stripFilter), "replace": stringBuiltin("old new count", replaceFilter),
		"center": stringBuiltin("width", justifyText),
		"split":  {"sep maxsplit", splitFilter}, "indent": stringBuiltin("width first blank", indentFilter),
		"truncate":  stringBuiltin("length killwords end leeway", truncateFilter),
		"wordcount": {"", func(c *call) *yaml.Node { return value.Int(len(word.FindAllString(c.input(), -1))) }},
		"format": stringBuiltin("*", func(c *call) string {
			return c.percentFormat(c.input(), ifElse(len(c.args) == 0 && Truth(c.options), c.options, tupleNode(c.args...)))
		}),
		"comment":  stringBuiltin("style decoration beginning end prefix postfix prefix_count postfix_count", commentFilter),
		"basename": fromStringFunc(func(s string) string { return s[strings.LastIndexByte(s, '/')+1:] }),
		"dirname": fromStringFunc(func(s string) string {
			head := s[:strings.LastIndexByte(s, '/')+1]
			return ifElse(strings.Trim(head, "/") == "", head, strings.TrimRight(head, "/"))
		}),
		"splitext": {"", func(c *call) *yaml.Node {
			if found := extension.FindStringSubmatch(c.input()); found != nil {
				return value.Texts(found[1:])
			}
			return value.Texts([]string{c.input(), ""})
		}},
		"path_join": stringBuiltin("", pathJoin),
		"wordwrap":  stringBuiltin("width break_long_words wrapstring break_on_hyphens", wordwrapFilter),
		"quote": stringBuiltin("", func(c *call) string {
			s := ifElse(value.IsNull(c.in), "", c.input())
			return ifElse(shellSafe.MatchString(s), s, "'"+strings.ReplaceAll(s, "'", `'"'"'`)+"'")
		}),
		"regex_escape":  fromStringFunc(func(s string) string { return special.ReplaceAllString(s, `\$0`) }),
		"regex_replace": stringBuiltin("pattern replacement ignorecase multiline count", regexReplace),
		"regex_search":  {"*", regexSearch}, "regex_findall": {"regex multiline ignorecase", regexFindAll},
	}
}

func textMethods() table {
	all := func(is func(rune) bool) builtin {
		return boolBuiltin("", func(c *call) bool { return c.input() != "" && strings.TrimFunc(c.input(), is) == "" })
	}
	affix := func(has func(s, affix string) bool) builtin {
		return boolBuiltin("affix", func(c *call) bool {
			return slices.ContainsFunc(flattenList(c.args, 1, false), func(v *yaml.Node) bool { return has(c.input(), v.Value) })
		})
	}
	return table{
		"lower": fromStringFunc(toLower), "casefold": fromStringFunc(toLower),
		"upper":      fromStringFunc(toUpper),
		"capitalize": fromStringFunc(capitalizeWord), "replace": stringBuiltin("old new count", replaceFilter),
		"format": stringBuiltin("*", strFormat),
		"title":  fromStringFunc(func(s string) string { return letters.ReplaceAllStringFunc(s, capitalizeWord) }),
		"strip":  stringBuiltin("chars", stripFilter), "lstrip": stringBuiltin("chars", stripFilter),
		"rstrip": stringBuiltin("chars", stripFilter),
		"split":  {"sep maxsplit", splitFilter}, "rsplit": {"sep maxsplit", splitFilter},
		"splitlines": {"", func(c *call) *yaml.Node { return value.Texts(splitLines(c.input())) }},
		"startswith": affix(strings.HasPrefix), "endswith": affix(strings.HasSuffix),
		"removeprefix": stringBuiltin("prefix", func(c *call) string {
			return strings.TrimPrefix(c.input(), c.stringArg(0, ""))
		}),
		"removesuffix": stringBuiltin("suffix", func(c *call) string {
			return strings.TrimSuffix(c.input(), c.stringArg(0, ""))
		}),
		"join": stringBuiltin("items", func(c *call) string {
			return c.joinItems(c.input(), itemsOf(c.requiredArg(0)))
		}),
		"find": {"sub", findSubstring}, "rfind": {"sub", findSubstring}, "index": {"sub", findSubstring},
		"count":     {"sub", func(c *call) *yaml.Node { return value.Int(strings.Count(c.input(), c.stringArg(0, ""))) }},
		"partition": {"sep", partitionMethod}, "rpartition": {"sep", partitionMethod},
		"zfill":  stringBuiltin("width", justifyText),
		"encode": stringBuiltin("encoding errors", keepUTF8), "decode": stringBuiltin("encoding errors", keepUTF8),
		"ljust": stringBuiltin("width fill", justifyText), "rjust": stringBuiltin("width fill", justifyText),
		"center":  stringBuiltin("width fill", justifyText),
		"isdigit": all(unicode.IsDigit), "isnumeric": all(unicode.IsNumber), "isalpha": all(unicode.IsLetter),
		"isspace": all(unicode.IsSpace), "islower": boolBuiltin("", hasCase), "isupper": boolBuiltin("", hasCase),
		"isalnum": all(func(r rune) bool { return unicode.In(r, unicode.L, unicode.N) }),
	}
}

func hasCase(c *call) bool {
	lower, upper := strings.ToLower(c.input()), strings.ToUpper(c.input())
	return lower != upper && c.input() == ifElse(strings.HasSuffix(c.name, "lower"), lower, upper)
}

func capitalizeWord(s string) string {
	_, size := utf8.DecodeRuneInString(s)
	return toUpper(s[:size]) + toLower(s[size:])
}

func splitLines(s string) []string {
	checkSize(strings.Count(s, "\n") * itemBytes)
	return lists.Lines(s)
}

func stripFilter(c *call) string {
	trim := ifElse(c.name == "lstrip", strings.TrimLeft, ifElse(c.name == "rstrip", strings.TrimRight, strings.Trim))
	return trim(c.input(), c.stringArg(0, blanks))
}

func replaceFilter(c *call) string {
	old, with := Str(c.requiredArg(0)), Str(c.requiredArg(1))
	checkSize(strings.Count(c.input(), old) * len(with))
	return strings.Replace(c.input(), old, with, c.intArg(2, -1))
}

// keepUTF8 implements encode and decode. Strings are their UTF-8 bytes already.
func keepUTF8(c *call) string {
	encoding := strings.ReplaceAll(strings.ToLower(c.stringArg(0, "utf8")), "-", "")
	failUnless(encoding == "utf8" || encoding == "ascii" && !notASCII.MatchString(c.input()),
		"pgrun can %s only as UTF-8", c.name)
	return c.input()
}

func splitFilter(c *call) *yaml.Node {
	failUnless(c.stringArg(0, " ") != "", "the separator of split() cannot be empty")
	// rsplit is split in a mirror.
	mirror := func(s string) string {
		bytes := []byte(s)
		if c.name == "rsplit" {
			slices.Reverse(bytes)
		}
		return string(bytes)
	}
	s, limit := mirror(c.input()), c.intArg(1, -1)
	limit = ifElse(limit < 0, maxItems, min(limit, maxItems)) + 1
	var parts []string
	if c.hasArg(0) {
		separator := mirror(c.stringArg(0, ""))
		parts = strings.SplitN(s, separator, min(limit, strings.Count(s, separator)+1))
	} else {
		parts = slices.DeleteFunc(spaces.Split(strings.TrimLeft(s, blanks), limit), func(s string) bool { return s == "" })
	}
	failUnless(len(parts) <= maxItems, "the result of split() is too large: the limit is %d items", maxItems)
	for at, part := range parts {
		parts[at] = mirror(part)
	}
	if c.name == "rsplit" {
		slices.Reverse(parts)
	}
	return value.Texts(parts)
}

func (c *call) searchInput() int {
	return ifElse(c.name[0] == 'r', strings.LastIndex, strings.Index)(c.input(), Str(c.requiredArg(0)))
}

func findSubstring(c *call) *yaml.Node {
	at := c.searchInput()
	failUnless(at >= 0 || c.name != "index", "index: substring not found")
	return value.Int(ifElse(at < 0, at, utf8.RuneCountInString(c.input()[:max(at, 0)])))
}

func partitionMethod(c *call) *yaml.Node {
	s, separator, at := c.input(), c.stringArg(0, ""), c.searchInput()
	if at < 0 {
		separator, at = "", ifElse(c.name == "partition", len(s), 0)
	}
	return tupleNode(stringNode(s[:at]), stringNode(separator), stringNode(s[at+len(separator):]))
}

func justifyText(c *call) string {
	align := map[string]string{"ljust": "<", "rjust": ">", "center": "center", "zfill": "="}[c.name]
	return padString(c.input(), c.intArg(0, 80), align, c.stringArg(1, ifElse(c.name == "zfill", "0", " ")))
}

func padString(s string, width int, align, fill string) string {
	room := max(0, width-utf8.RuneCountInString(s))
	checkSize(room * len(fill))
	if align == "=" && strings.IndexAny(s, "+-") == 0 {
		return s[:1] + strings.Repeat(fill, room) + s[1:]
	}
	left := map[string]int{">": room, "=": room, "^": room / 2, "center": room/2 + room&width&1}[align]
	return strings.Repeat(fill, left) + s + strings.Repeat(fill, room-left)
}

func indentFilter(c *call) string {
	prefix := c.stringArg(0, "")
	if !value.IsText(c.args[0]) {
		prefix = padString("", c.intArg(0, 4), "<", " ")
	}
	all := splitLines(c.input() + "\n")
	checkSize(len(all) * len(prefix))
	for at, line := range all {
		if ifElse(at == 0, c.boolArg(1, false), line != "" || c.boolArg(2, false)) {
			all[at] = prefix + line
		}
	}
	return strings.Join(all, "\n")
}

func truncateFilter(c *call) string {
	all, limit, ending := []rune(c.input()), c.intArg(0, 255), c.stringArg(2, "...")
	if len(all) <= limit+max(0, c.intArg(3, 5)) {
		return c.input()
	}
	kept := string(all[:max(0, limit-utf8.RuneCountInString(ending))])
	if at := strings.LastIndexByte(kept, ' '); at >= 0 && !c.boolArg(1, false) {
		kept = kept[:at]
	}
	return kept + ending
}

func pathJoin(c *call) string {
	path := ""
	for _, part := range toStrings(flattenList([]*yaml.Node{c.in}, 1, false)) {
		c.chargeBytes(0)
		path = ifElse(strings.HasPrefix(part, "/") || path == "", part, strings.TrimSuffix(path, "/")+"/"+part)
	}
	return path
}

func commentFilter(c *call) string {
	style, known := map[string][3]string{
		"plain": {"", "# ", ""}, "erlang": {"", "% ", ""}, "c": {"", "// ", ""}, "cblock": {"/*", " * ", " */"},
		"xml": {"<!--", " - ", "-->"},
	}[c.stringArg(0, "plain")]
	failUnless(known, `the style of the comment filter must be "plain", "erlang", "c", "cblock" or "xml"`)
	decoration, beginning, ending := c.stringArg(1, style[1]), c.stringArg(2, style[0]), c.stringArg(3, style[2])
	bare := strings.TrimRight(decoration, blanks)
	repeated := func(s string, count int) string { return c.evalArithmetic("*", stringNode(s), value.Int(count)).Value }
	prefix := c.stringArg(4, bare)
	checkSize(strings.Count(c.input(), "\n") * len(decoration))
	body := strings.ReplaceAll(decoration+strings.ReplaceAll(c.input(), "\n", "\n"+decoration), decoration+"\n", bare+"\n")
	return ifElse(beginning == "", "", beginning+"\n") +
		repeated(ifElse(prefix == "" || prefix == "\n", prefix, prefix+"\n"), c.intArg(6, 1)) + body +
		repeated("\n"+c.stringArg(5, bare), c.intArg(7, 1)) + ifElse(ending == "", "", "\n"+ending)
}
