package suite

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const sample = "# comment\none a TestA:2 TestB:9\n\ntwo b TestC:5 TestD:3\nbench b TestE:1\nlarge b TestF:1\n"

func selectFrom(t *testing.T, text, names, shard string) (string, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "groups.txt")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	tests, err := Read(path)
	if err != nil {
		return "", err
	}
	if tests, err = Select(tests, strings.Fields(names)); err != nil {
		return "", err
	}
	tests, err = TakeShard(tests, shard)
	letters := ""
	for _, test := range tests {
		letters += strings.TrimPrefix(test.Name, "Test")
	}
	return letters, err
}

func TestSelection(t *testing.T) {
	for _, c := range []struct{ names, shard, want string }{
		{"", "1/1", "BCDA"},
		{"", "1/2", "B"},
		{"", "2/2", "CDA"},
		{"one TestD TestA", "1/1", "BDA"},
		{"two", "2/2", "D"},
		{"bench", "1/1", "E"},
		{"large", "1/1", "F"},
	} {
		got, err := selectFrom(t, sample, c.names, c.shard)
		if err != nil {
			t.Fatal(err)
		}
		if got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestBadSelection(t *testing.T) {
	for _, c := range []struct{ line, names, shard, want string }{
		{"one a", "", "1/1", `groups.txt:7: "one a": want a group`},
		{"one a TestF", "", "1/1", `groups.txt:7: "TestF": want a test and its minutes`},
		{"one a TestF:1:along", "", "1/1", "TestKernel:12:alone"},
		{"two b TestA:1", "", "1/1", "groups.txt:7: TestA is listed twice"},
		{"", "one three", "1/1", `"three": the groups are bench large one two`},
		{"", "", "0/3", "such as 1/3"},
		{"", "", "4/3", "the last part is 3/3"},
		{"", "one", "3/3", "more parts than tests"},
	} {
		if _, err := selectFrom(t, sample+c.line, c.names, c.shard); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
