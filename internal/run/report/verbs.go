package report

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

// tense turns an infinitive of one word into another form.
type tense func(word string) string

// conjugate applies a tense to each verb of a phrase such as "stop and set aside".
func conjugate(verb modules.Verb, inflect tense) string {
	words := strings.Fields(string(verb))
	isVerb := true
	for i, word := range words {
		bare, hasComma := strings.CutSuffix(word, ",")
		isConjunction := word == "and" || word == "or"
		if isVerb && !isConjunction {
			words[i] = inflect(bare) + word[len(bare):]
		}
		isVerb = hasComma || isConjunction
	}
	return strings.Join(words, " ")
}

func infinitive(word string) string { return word }

// irregularVerbs lists infinitives with their past tense.
const irregularVerbs = `become:became begin:began bind:bound break:broke bring:brought build:built catch:caught
choose:chose cut:cut do:did draw:drew feed:fed find:found forbid:forbade forget:forgot freeze:froze get:got give:gave
go:went grow:grew have:had hide:hid hold:held keep:kept lead:led leave:left let:let lose:lost make:made put:put
quit:quit read:read ride:rode run:ran send:sent set:set shrink:shrank shut:shut split:split sweep:swept take:took
tear:tore tell:told throw:threw wake:woke wind:wound write:wrote`

var (
	// verbPrefix does not change how the rest of a verb is inflected.
	verbPrefix = regexp.MustCompile(`^(.*-|re|un|over|pre|with)`)
	// stressedEnd matches a verb whose last consonant is doubled: it follows one short, stressed vowel.
	stressedEnd = regexp.MustCompile(`^(([^aeiou]*|qu)[aeiou][^aeiouwxy]|(ad|com|e|o|per|sub|trans)mit|` +
		`(de|in|trans)fer|begin|bootstrap|control|forbid|forget|format)$`)
	consonantAndY = regexp.MustCompile(`[^aeiou]y$`)
)

// listRoots returns a verb with and without what looks like a prefix: "reset" has one, "read" has none.
func listRoots(word string) []string { return []string{word, verbPrefix.ReplaceAllString(word, "")} }

func pastTense(word string) string {
	for _, root := range listRoots(word) {
		for entry := range strings.FieldsSeq(irregularVerbs) {
			if past, found := strings.CutPrefix(entry, root+":"); found {
				return strings.TrimSuffix(word, root) + past
			}
		}
	}
	if consonantAndY.MatchString(word) {
		return strings.TrimSuffix(word, "y") + "ied"
	}
	return strings.TrimSuffix(doubleEnd(word), "e") + "ed"
}

func progressive(word string) string {
	if strings.HasSuffix(word, "ee") {
		return word + "ing"
	}
	return strings.TrimSuffix(doubleEnd(word), "e") + "ing"
}

func doubleEnd(word string) string {
	isDoubled := func(root string) bool { return len(root) > 2 && stressedEnd.MatchString(root) }
	if slices.ContainsFunc(listRoots(word), isDoubled) && !strings.HasSuffix(word, "der") { // as in "render"
		return word + word[len(word)-1:]
	}
	return word
}
