// Package escapetest generates the odd names and values with which tests try a writer.
package escapetest

import (
	"math/rand/v2"
	"strings"
)

// Strings returns each piece that means something in some grammar, and then count combinations of them. The result is
// the same in every run. Each string is UTF-8, not empty, and has no NUL.
func Strings(count int) []string {
	pieces := strings.Fields(`a Z 0 7 _ - . , : ; / \ ' " # $ % & * + = ? @ ! | < > ( ) [ ] { } ~ ^ << '' \\ \n %2F %i %%
		$$ $HOME ${a} $(a) {{a}} <%=a%> user= -- --- no On y null true 1e3 1.5 010 0x_ 0b_ 1_0 1:30 .5_ .inf 1.0e+999
		0x10000000000000000 2001-13-45 2001-01-01 größe заказ 注文 🙂` + " `")
	pieces = append(pieces, " ", ": ", " #", "- ", "\t", "\n", "\r", "\a", "\x1b", "\x7f", "\u0085", "\u00a0", "\u200b",
		"\u2028", "\ufeff", "\U000e0001", "2001-12-14 21:59:43.10 -5")
	all, random := pieces, rand.New(rand.NewPCG(1, 2))
	for range count {
		var text strings.Builder
		for range 2 + random.IntN(3) {
			text.WriteString(pieces[random.IntN(len(pieces))])
		}
		all = append(all, text.String())
	}
	return all
}

// Lines is like Strings, without the strings that have an ASCII control character.
func Lines(count int) (lines []string) {
	for _, text := range Strings(count) {
		if !strings.ContainsFunc(text, func(c rune) bool { return c < ' ' || c == 0x7f }) {
			lines = append(lines, text)
		}
	}
	return lines
}
