package jinja

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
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
		"string": onText(strings.Clone), "safe": onText(strings.Clone), "capitalize": onText(capitalize),
		"lower": onText(strings.ToLower), "upper": onText(strings.ToUpper),
		"title": onText(func(s string) string { return titleWord.ReplaceAllStringFunc(s, capitalize) }),
		"trim":  writes("chars", strip), "replace": writes("old new count", replace), "center": writes("width", justify),
		"split": {"sep maxsplit", split}, "indent": writes("width first blank", indent),
		"truncate":  writes("length killwords end leeway", truncate),
		"wordcount": {"", func(c *call) *yaml.Node { return value.Int(len(word.FindAllString(c.text(), -1))) }},
		"format": writes("*", func(c *call) string {
			return c.percent(c.text(), pick(len(c.args) == 0 && Truth(c.options), c.options, tuple(c.args...)))
		}),
		"comment":  writes("style decoration beginning end prefix postfix prefix_count postfix_count", comment),
		"basename": onText(func(s string) string { return s[strings.LastIndexByte(s, '/')+1:] }),
		"dirname": onText(func(s string) string {
			head := s[:strings.LastIndexByte(s, '/')+1]
			return pick(strings.Trim(head, "/") == "", head, strings.TrimRight(head, "/"))
		}),
		"splitext": {"", func(c *call) *yaml.Node {
			if found := extension.FindStringSubmatch(c.text()); found != nil {
				return value.Texts(found[1:])
			}
			return value.Texts([]string{c.text(), ""})
		}},
		"path_join": writes("", pathJoin),
		"quote": writes("", func(c *call) string {
			s := pick(value.IsNull(c.in), "", c.text())
			return pick(shellSafe.MatchString(s), s, "'"+strings.ReplaceAll(s, "'", `'"'"'`)+"'")
		}),
		"regex_escape":  onText(func(s string) string { return special.ReplaceAllString(s, `\$0`) }),
		"regex_replace": writes("pattern replacement ignorecase multiline count", regexReplace),
		"regex_search":  {"*", regexSearch}, "regex_findall": {"regex multiline ignorecase", regexFindAll},
	}
}

func textMethods() table {
	all := func(is func(rune) bool) builtin {
		return asks("", func(c *call) bool { return c.text() != "" && strings.TrimFunc(c.text(), is) == "" })
	}
	affix := func(has func(s, affix string) bool) builtin {
		return asks("affix", func(c *call) bool {
			return slices.ContainsFunc(flatten(c.args, 1, false), func(v *yaml.Node) bool { return has(c.text(), v.Value) })
		})
	}
	return table{
		"lower": onText(strings.ToLower), "casefold": onText(strings.ToLower), "upper": onText(strings.ToUpper),
		"capitalize": onText(capitalize), "replace": writes("old new count", replace), "format": writes("*", braces),
		"title": onText(func(s string) string { return letters.ReplaceAllStringFunc(s, capitalize) }),
		"strip": writes("chars", strip), "lstrip": writes("chars", strip), "rstrip": writes("chars", strip),
		"split": {"sep maxsplit", split}, "rsplit": {"sep maxsplit", split},
		"splitlines": {"", func(c *call) *yaml.Node { return value.Texts(lines(c.text())) }},
		"startswith": affix(strings.HasPrefix), "endswith": affix(strings.HasSuffix),
		"removeprefix": writes("prefix", func(c *call) string { return strings.TrimPrefix(c.text(), c.str(0, "")) }),
		"removesuffix": writes("suffix", func(c *call) string { return strings.TrimSuffix(c.text(), c.str(0, "")) }),
		"join":         writes("items", func(c *call) string { return c.join(c.text(), items(c.arg(0))) }),
		"find":         {"sub", find}, "rfind": {"sub", find}, "index": {"sub", find},
		"count":     {"sub", func(c *call) *yaml.Node { return value.Int(strings.Count(c.text(), c.str(0, ""))) }},
		"partition": {"sep", partition}, "rpartition": {"sep", partition}, "zfill": writes("width", justify),
		"ljust": writes("width fill", justify), "rjust": writes("width fill", justify),
		"center":  writes("width fill", justify),
		"isdigit": all(unicode.IsDigit), "isnumeric": all(unicode.IsNumber), "isalpha": all(unicode.IsLetter),
		"isspace": all(unicode.IsSpace), "islower": asks("", hasCase), "isupper": asks("", hasCase),
		"isalnum": all(func(r rune) bool { return unicode.In(r, unicode.L, unicode.N) }),
	}
}

func hasCase(c *call) bool {
	lower, upper := strings.ToLower(c.text()), strings.ToUpper(c.text())
	return lower != upper && c.text() == pick(strings.HasSuffix(c.name, "lower"), lower, upper)
}

func capitalize(s string) string {
	_, size := utf8.DecodeRuneInString(s)
	return strings.ToUpper(s[:size]) + strings.ToLower(s[size:])
}

func lines(s string) []string {
	fits(strings.Count(s, "\n") * itemBytes)
	var all []string
	for line := range strings.Lines(s) {
		all = append(all, strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r"))
	}
	return all
}

func strip(c *call) string {
	trim := pick(c.name == "lstrip", strings.TrimLeft, pick(c.name == "rstrip", strings.TrimRight, strings.Trim))
	return trim(c.text(), c.str(0, blanks))
}

func replace(c *call) string {
	old, with := Str(c.arg(0)), Str(c.arg(1))
	fits(strings.Count(c.text(), old) * len(with))
	return strings.Replace(c.text(), old, with, c.int(2, -1))
}

func split(c *call) *yaml.Node {
	s, separator, most := c.text(), spaces, c.int(1, -1)
	if c.has(0) {
		need(c.str(0, "") != "", "the separator of split cannot be empty")
		separator = must(regexp.Compile(regexp.QuoteMeta(c.str(0, ""))))
	} else if s = strings.Trim(s, blanks); s == "" {
		return value.List()
	}
	cuts := separator.FindAllStringIndex(s, mostItems+1)
	fits(len(cuts) * itemBytes)
	if most >= 0 && most < len(cuts) {
		cuts = pick(c.name == "rsplit", cuts[len(cuts)-most:], cuts[:most])
	}
	var parts []string
	from := 0
	for _, cut := range cuts {
		parts, from = append(parts, s[from:cut[0]]), cut[1]
	}
	return value.Texts(append(parts, s[from:]))
}

func (c *call) search() int {
	return pick(c.name[0] == 'r', strings.LastIndex, strings.Index)(c.text(), Str(c.arg(0)))
}

func find(c *call) *yaml.Node {
	at := c.search()
	need(at >= 0 || c.name != "index", "index: the text is not found")
	return value.Int(pick(at < 0, at, utf8.RuneCountInString(c.text()[:max(at, 0)])))
}

func partition(c *call) *yaml.Node {
	s, separator, at := c.text(), c.str(0, ""), c.search()
	if at < 0 {
		separator, at = "", pick(c.name == "partition", len(s), 0)
	}
	return tuple(text(s[:at]), text(separator), text(s[at+len(separator):]))
}

func justify(c *call) string {
	align := map[string]string{"ljust": "<", "rjust": ">", "center": "center", "zfill": "="}[c.name]
	return pad(c.text(), c.int(0, 80), align, c.str(1, pick(c.name == "zfill", "0", " ")))
}

func pad(s string, width int, align, fill string) string {
	room := max(0, width-utf8.RuneCountInString(s))
	fits(room * len(fill))
	if align == "=" && strings.IndexAny(s, "+-") == 0 {
		return s[:1] + strings.Repeat(fill, room) + s[1:]
	}
	left := map[string]int{">": room, "=": room, "^": room / 2, "center": room/2 + room&width&1}[align]
	return strings.Repeat(fill, left) + s + strings.Repeat(fill, room-left)
}

func indent(c *call) string {
	prefix := c.str(0, "")
	if !value.IsText(c.args[0]) {
		prefix = pad("", c.int(0, 4), "<", " ")
	}
	all := lines(c.text() + "\n")
	fits(len(all) * len(prefix))
	for at, line := range all {
		if pick(at == 0, c.flag(1, false), line != "" || c.flag(2, false)) {
			all[at] = prefix + line
		}
	}
	return strings.Join(all, "\n")
}

func truncate(c *call) string {
	all, most, ending := []rune(c.text()), c.int(0, 255), c.str(2, "...")
	if len(all) <= most+max(0, c.int(3, 5)) {
		return c.text()
	}
	kept := string(all[:max(0, most-utf8.RuneCountInString(ending))])
	if at := strings.LastIndexByte(kept, ' '); at >= 0 && !c.flag(1, false) {
		kept = kept[:at]
	}
	return kept + ending
}

func pathJoin(c *call) string {
	path := ""
	for _, part := range texts(flatten([]*yaml.Node{c.in}, 1, false)) {
		c.spend(0)
		path = pick(strings.HasPrefix(part, "/") || path == "", part, strings.TrimSuffix(path, "/")+"/"+part)
	}
	return path
}

func comment(c *call) string {
	style, known := map[string][3]string{
		"plain": {"", "# ", ""}, "erlang": {"", "% ", ""}, "c": {"", "// ", ""}, "cblock": {"/*", " * ", " */"},
		"xml": {"<!--", " - ", "-->"},
	}[c.str(0, "plain")]
	need(known, "the style of comment is plain, erlang, c, cblock or xml")
	decoration, beginning, ending := c.str(1, style[1]), c.str(2, style[0]), c.str(3, style[2])
	bare := strings.TrimRight(decoration, blanks)
	repeated := func(s string, count int) string { return c.arithmetic("*", text(s), value.Int(count)).Value }
	prefix := c.str(4, bare)
	fits(strings.Count(c.text(), "\n") * len(decoration))
	body := strings.ReplaceAll(decoration+strings.ReplaceAll(c.text(), "\n", "\n"+decoration), decoration+"\n", bare+"\n")
	return pick(beginning == "", "", beginning+"\n") +
		repeated(pick(prefix == "" || prefix == "\n", prefix, prefix+"\n"), c.int(6, 1)) + body +
		repeated("\n"+c.str(5, bare), c.int(7, 1)) + pick(ending == "", "", "\n"+ending)
}
