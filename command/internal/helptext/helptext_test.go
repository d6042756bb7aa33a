package helptext

import (
	"reflect"
	"testing"
)

const sample = `A paragraph
of two lines.

Flags
  -l, --limit PATTERN  only these
                       hosts
      --a-very-long-one
                       below it
The end.`

func TestParse(t *testing.T) {
	want := []Block{
		{Lines: []string{"A paragraph", "of two lines."}},
		{Lines: []string{"Flags"}},
		{Term: "-l, --limit PATTERN", Lines: []string{"only these", "hosts"}},
		{Term: "--a-very-long-one", Lines: []string{"below it"}},
		{Lines: []string{"The end."}},
	}
	if got := Parse(sample); !reflect.DeepEqual(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestAbout(t *testing.T) {
	for name, want := range map[string]string{"--limit": "only these hosts", "--a-very-long-one": "below it", "--a": ""} {
		if got := About(Parse(sample), name); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
