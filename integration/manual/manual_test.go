package manual_test

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/pgrun/pgrun/integration/manual"
)

// An example in a section that README.md does not list would never be run.
func TestEveryExampleIsInATask(t *testing.T) {
	docs := os.DirFS("../../docs")
	tasks, err := manual.Tasks(docs)
	if err != nil {
		t.Fatal(err)
	}
	example := regexp.MustCompile("(?m)^```(diff|console)$")
	run := map[string]int{}
	for _, task := range tasks {
		run[task.Page] += len(example.FindAllString(task.Text, -1))
	}
	for page, n := range run {
		text, err := fs.ReadFile(docs, page)
		if err != nil {
			t.Fatal(err)
		}
		if shown := len(example.FindAll(text, -1)); shown != n {
			t.Errorf("%s has %d diff and console blocks, but the sections that README.md lists have %d", page, shown, n)
		}
	}
}

func listing(list string) fs.FS {
	return fstest.MapFS{
		"README.md": {Data: []byte(list)},
		"a.md":      {Data: []byte("# A\n\n## One\nfirst\n### Part\n## Two\nsecond\n")},
	}
}

func TestTasksHaveTheOrderOfTheList(t *testing.T) {
	got, err := manual.Tasks(listing("1. [Two](a.md#two)\n1. [One](a.md#one)\n"))
	if err != nil {
		t.Fatal(err)
	}
	want := []manual.Task{
		{Page: "a.md", Title: "Two", Text: "second\n"},
		{Page: "a.md", Title: "One", Text: "first\n### Part"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("the tasks are %q, want %q", got, want)
	}
}

func TestWrongLists(t *testing.T) {
	for _, list := range []string{"", "1. [Three](a.md#three)\n", "1. [One](b.md#one)\n"} {
		if _, err := manual.Tasks(listing(list)); err == nil {
			t.Errorf("the list %q is accepted", list)
		}
	}
}
