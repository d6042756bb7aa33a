package shell

import (
	"strings"
	"testing"
)

func TestRead(t *testing.T) {
	t.Setenv("HOME", "/home/me")
	t.Setenv("SITE", "prod")
	// ^ is the cursor, and the word at it is in brackets.
	for typed, want := range map[string]string{
		`pgrun ^`:                           `[]`,
		`pgrun -l db1,d^`:                   `-l|[db1,d]`,
		`pgrun -l d^b1 -i a.yml`:            `-l|[d]|-i|a.yml`,
		`pgrun -l ^ -i a.yml`:               `-l|[]|-i|a.yml`,
		`A=b pgrun -e to=^`:                 `-e|[to=]`,
		`pgrun -i 'a b' -l 'all:!d^`:        `-i|a b|-l|[all:!d]`,
		`pgrun -i a\ ^`:                     `-i|[a ]`,
		`pgrun -i "a \"b\" \c" ^`:           `-i|a "b" \c|[]`,
		`pgrun ~/$SITE "${SITE}" '$SITE' ^`: `/home/me/prod|prod|$SITE|[]`,
		"pgrun site.yml \\\n  -l ^":         `site.yml|-l|[]`,
		`pgrun \^`:                          `[]`,
	} {
		before, after, _ := strings.Cut(typed, "^")
		line := Read(before, after)
		words := append(append(line.Before, "["+line.Word+"]"), line.After...)
		if got := strings.Join(words, "|"); got != want {
			t.Errorf("%s: got %s, want %s", typed, got, want)
		}
	}
}

func TestAnswerHasEachChoiceOnceAndNoControlCharacters(t *testing.T) {
	var got strings.Builder
	if err := Answer(&got, []Choice{{"b1", "host"}, {"b1", "group"}, {"b\x1b[2J", ""}, {"a\nb", ""}}); err != nil {
		t.Fatal(err)
	}
	if got.String() != "b1\thost\n" {
		t.Errorf("got %q", got.String())
	}
}
