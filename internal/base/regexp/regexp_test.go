package regexp

import (
	"os"
	"testing"
)

func panics(do func()) (did bool) {
	defer func() { did = recover() != nil }()
	do()
	return false
}

func TestAWrongPatternIsFoundByAnyTest(t *testing.T) {
	if !panics(func() { MustCompile("(") }) {
		t.Error("it was not compiled")
	}
}

func TestTheProgramCompilesAtTheFirstUse(t *testing.T) {
	name := os.Args[0]
	defer func() { os.Args[0] = name }()
	os.Args[0] = "pgrun"
	wrong := MustCompile("(")
	if !panics(func() { wrong.MatchString("") }) {
		t.Error("a wrong pattern was used")
	}
	if got := MustCompile(`b+`).FindString("abbc"); got != "bb" {
		t.Errorf("found %q", got)
	}
}
