package config_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgrun/pgrun/config"
)

// parseError parses a text and returns all that is wrong with it.
func parseError(t *testing.T, text string) string {
	t.Helper()
	var files config.Files
	var problems config.Problems
	n := files.Parse("f.yml", []byte(text), &problems)
	if err := problems.Err(); err != nil {
		return err.Error()
	}
	if n == nil {
		t.Errorf("%q gives neither a node nor a problem", text)
	}
	return ""
}

func TestParseReportsPositionAndFix(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"a: [1,\nb: 2\n", "f.yml:1:4: the list that begins here is not closed: write ] after its last value"},
		{"a:\n    b: 1\n  c: 2\n", "f.yml:3:3: this line fits neither"},
		{"a: b: c\n", "f.yml:1:5: a second \": \""},
		{"x: 1\n\ta: 1\n", "f.yml:2:1: a tab: indent with spaces"},
		{"a:\n\t- b\n", "f.yml:2:1: a tab: indent with spaces"},
		{"a:\n\t\nb:\n", "f.yml:2:1: a tab"},
		{"a: 1\r\n\r\n\t\r\nb:\r\n", "f.yml:3:1: a tab"},
		{"a:\n  b: {}\n  \t# c\n  d: 1\n", "f.yml:3:3: a tab"},
		{"a:\n\t", "f.yml:2:1: a tab"},
		{"a\x00:\x00", "f.yml:1:2: a NUL byte: this is not a text file, or it needs to be saved as UTF-8"},
		{"\xff\xfe\x00\x00a\x00\x00\x00", "f.yml:1:1: a NUL byte"},
		{"a: 1\nb: *x\n", "f.yml:2:4: an alias to an unknown anchor: quote a value that begins with *"},
		{"a: 1\nb: \"foo\nb: 1\n", "f.yml:2:4: the quote that begins here is not closed: write \" after the value"},
		{"a: {b: 1\n\nc: 2\n", "f.yml:1:4: the mapping that begins here is not closed: write } after its last value"},
		{"- a\nb: 1\n", "f.yml:2:1: a list ends here"},
		{"```yaml\na: 1\n```\n", "f.yml:1:1: a Markdown code fence"},
		{"~~~\r\na: 1\r\n~~~\r\n", "f.yml:1:1: a Markdown code fence"},
		{"a: 1\n```\n", "f.yml:2:1: a Markdown code fence"},
		{"a: |\n  ```\nb: `x`\n", "f.yml:3:4: a value cannot begin with this character"},
		{"a: @x\n", "f.yml:1:4: a value cannot begin with this character"},
		{"a: 'it's'\n", "f.yml:1:7: the value ends with this quote: write '' for a quote inside the value"},
		{"a: \"\\q\"\n", "f.yml:1:5: an unknown escape"},
		{"a: &a [*a]\n", "f.yml:1:4: contains itself"},
		{"a: {{ x }}\n", "f.yml:1:5: a value that begins with {{ needs quotes"},
		{"key\nother: 1\n", "f.yml:1:1: a key without a colon"},
		{"a: {{ x }}/y\n", "f.yml:1:4: a value that begins with {{ needs quotes"},
		{"a: 1\nb: {c: !env}\n", "f.yml:2:8: a tag takes a space and a value after it: !env NAME"},
		{"a:\n  b: - c\n", "f.yml:2:6: a list item is not allowed here"},
		{"a: |x\n  b\n", "f.yml:1:5: nothing may follow | or >"},
		{"a: ? b\n", "f.yml:1:4: a value cannot begin with"},
		{"a: {b: [1, 2}\n", "f.yml:1:8: the list that begins here is not closed"},
		{"a: {b: 1, 2]}\n", "f.yml:1:12: a ] without the [ that it closes"},
		{"a:\n  db1 {b: {c: 1}}\n", "f.yml:2:7: \": \" is missing before this"},
		{"a: {b {c: 1}}\n", "f.yml:1:7: \": \" is missing before this, or a comma"},
		{"a: {db[1:3]\": {}}\n", "f.yml:1:5: this name or value contains a bracket: put it in quotes"},
		{"a: {b: 1 c: 2}\n", "f.yml:1:11: a second \": \" in a value: a comma is missing before the key"},
		{"a: {\n  b: {c: 1},\n  d: {e: 1,\n  f: {g: 1}}\n", "f.yml:3:6: the mapping that begins here is not closed"},
		{"a:\n  b:\n  - c: 1\n   d: 1\n", "f.yml:4:4: this line begins in column 4, but line 3 begins in column 5"},
		{"a: {b: 1} c\n", "f.yml:1:11: nothing may follow the value"},
		{"a: 1\n&: x\n", "f.yml:2:1: quote a value that begins with & or *"},
		{"a: \"x\\xZZ\"\n", "f.yml:1:"},
		{"hosts all\n  roles: [os]\n", "f.yml:1:1: a key without a colon"},
		{"- hosts all\n  roles: [os]\n", "f.yml:1:3: a key without a colon"},
		{"a: 1\nroles\n  - {b: 1}\n", "f.yml:2:1: a key without a colon"},
		{"a:\n  b:c     # d\n  # e\n  f: 1\n", "f.yml:2:4: a space is missing after this colon"},
		{"a:\n  b:!file c d\n  f: 1\n", "f.yml:2:4: a space is missing after this colon"},
		{"a:\n  b:/c\n  f: 1\n", "f.yml:2:4: a space is missing after this colon"},
		{"a:\n- http://b\n  c: 1\n", "f.yml:3:4: a second \": \""},
		{"a:\n   b: 1\n    c:\n      d: 1\n", "f.yml:3:5: this line is indented deeper than the one above it, which " +
			"already has a value: begin both in the same column"},
		{"a:\n   b:\n     c: 1\n  d: 1\n", "f.yml:4:3: this line begins in column 3, " +
			"but line 2 begins in column 4: indent both lines equally"},
		{"a:\n  b:\n      c:\n        d: 1\n   e: 1\n",
			"f.yml:5:4: this line begins in column 4, but line 2 begins in column 3"},
		{"a:\n  - b: 1\n     c: 1\n", "f.yml:3:6: this line is indented deeper"},
		{"a: 1\n---\nb: 2\n", "f.yml:2:1: a second YAML document"},
		{"[db]\nhost1 x=y\n", "f.yml:2:"},
		{"a: \x01\n", "f.yml:1:"},
		{"<<: 1\n", "f.yml:1:5: the merge key << accepts only mappings, not the number 1"},
		{"", "f.yml: is empty"},
		{"# nothing\n", "f.yml: is empty"},
		{"---\n...\n", "f.yml: is empty"},
		{"a: 1\nb: x\x00y\n", "f.yml:2:5: a NUL byte"},
		{"$ANSIBLE_VAULT;1.1;AES256\n6162\n", "f.yml: is encrypted by ansible-vault, but no vault password"},
		{"a: 1\nb: \xff\n", "f.yml:2:4: the byte 0xff is not UTF-8"},
		{"a: 1\nb: 2\na: 3\n", "f.yml:3:1: the key \"a\" is given twice: first in line 1"},
		{"? [a, b]\n: 1\n", "f.yml:1:3: a key must be a string, not a list"},
		{strings.Repeat("[", 200) + strings.Repeat("]", 200), "is nested more than 100 levels"},
		{strings.Repeat("{a: ", 20000), "f.yml:"},
	} {
		if got := parseError(t, c.text); !strings.Contains(got, c.want) {
			t.Errorf("%.40q:\n got %s\nwant %s", c.text, got, c.want)
		}
	}
}

func TestParseRefusesBombs(t *testing.T) {
	var laughs strings.Builder
	laughs.WriteString("a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n")
	for i := 1; i < 60; i++ {
		fmt.Fprintf(&laughs, "a%d: &a%d [%s*a%d]\n", i, i, strings.Repeat(fmt.Sprintf("*a%d, ", i-1), 9), i-1)
	}
	if got := parseError(t, laughs.String()); !strings.Contains(got, "expand to more than 100000 values") {
		t.Errorf("laughs: %s", got)
	}
	chain := "a0: &a0 [x]\n"
	for i := 1; i < 300; i++ {
		chain += fmt.Sprintf("a%d: &a%d [*a%d]\n", i, i, i-1)
	}
	if got := parseError(t, chain); !strings.Contains(got, "expand to more than 100 levels") {
		t.Errorf("chain: %s", got)
	}
}

func TestLoadRejectsNonRegularFiles(t *testing.T) {
	dir := t.TempDir()
	large := filepath.Join(dir, "large.yml")
	if err := os.WriteFile(large, []byte(strings.Repeat("#\n", 3<<20)), 0o600); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{
		dir:                               ": is a directory",
		filepath.Join(dir, "missing.yml"): "missing.yml: there is no such file",
		large: "large.yml: is larger than 4 MiB, which is pgrun's size limit for this file: " +
			"split it",
	} {
		var files config.Files
		var problems config.Problems
		if n := files.Load(path, &problems); n != nil {
			t.Errorf("%s: loaded", path)
		}
		if err := problems.Err(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
}

func TestLoadVarsMayBeEmpty(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db.yml")
	for text, want := range map[string]string{"": "", "# later\n": "", "- a\n": "a mapping (name: value), not a list"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var files config.Files
		var problems config.Problems
		n := files.LoadVars(path, &problems)
		switch err := problems.Err(); {
		case want == "" && (n == nil || err != nil):
			t.Errorf("%q: %v", text, err)
		case want != "" && (err == nil || !strings.Contains(err.Error(), want)):
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestWindowsText(t *testing.T) {
	if got := parseError(t, "\ufeffa: 1\r\nb: 2\r\na: 3\r\n"); !strings.Contains(got, "f.yml:3:1: ") || strings.Contains(got, "\r") {
		t.Errorf("%q", got)
	}
}

func TestExcerpt(t *testing.T) {
	got := parseError(t, "patroni:\n  ttl: 30\n  ttl: 40\n")
	want := "f.yml:3:3: the key \"ttl\" is given twice: first in line 2\n" +
		"    3 |   ttl: 40\n" +
		"      |   ^"
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := parseError(t, "password: hunter2\npassword: hunter2\n"); strings.Contains(got, "hunter2") {
		t.Errorf("shows a secret: %s", got)
	}
}

// cpuTime is what this process has used, however busy the machine is.
func cpuTime(t *testing.T) time.Duration {
	t.Helper()
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		t.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

// measureRefusalBudget returns the CPU time that a refusal may take: three times that of a valid file of 10,000 hosts.
// A number of seconds would not hold for both a fast machine and an emulator.
func measureRefusalBudget(t *testing.T) time.Duration {
	t.Helper()
	var hosts strings.Builder
	for i := range 10_000 {
		fmt.Fprintf(&hosts, "h%d: {a: 1, b: 2, c: 3, d: 4, e: 5, f: 6, g: 7, h: 8, i: 9, j: 10, k: 11, l: 12}\n", i)
	}
	begin := cpuTime(t)
	if got := parseError(t, hosts.String()); got != "" {
		t.Errorf("10,000 hosts: %s", got)
	}
	return 3 * (cpuTime(t) - begin)
}

// Parsing these took seconds and hundreds of megabytes.
func TestParseBoundsValues(t *testing.T) {
	const limit = 4<<20 - 10
	budget := measureRefusalBudget(t)
	for _, text := range []string{
		"a: [" + strings.Repeat("1,", limit/2) + "1]",
		strings.Repeat("[", limit),
		"a:\n" + strings.Repeat("- 1\n", limit/4),
		"a: {" + strings.Repeat("a,", limit/2) + "}",
	} {
		begin := cpuTime(t)
		if got := parseError(t, text); !strings.Contains(got, "f.yml: holds more than 500000 values: split it into several files") {
			t.Errorf("%.20s: %.100s", text, got)
		}
		if spent := cpuTime(t) - begin; spent > budget {
			t.Errorf("%.20s: took %s, more than %s", text, spent, budget)
		}
	}
}

func TestDeepAndLongLinesAreRefusedAtOnce(t *testing.T) {
	const deep = "is nested more than 100 levels deep"
	budget := measureRefusalBudget(t)
	for _, c := range []struct{ text, want string }{
		{strings.Repeat("- ", 9_000), deep},
		{strings.Repeat("- ", 11_000), "f.yml:1:1: " + deep},
		{"a: 1\nb:\n" + strings.Repeat("- ", 100_000), "f.yml:3:1: " + deep},
		{"a: 1\nb: " + strings.Repeat("[", 100_000) + strings.Repeat("]", 100_000), "f.yml:2:1: " + deep},
		{strings.Repeat("{", 100_000) + strings.Repeat("}", 100_000), deep},
		{strings.Repeat("- ", 9_000) + "@" + strings.Repeat("x", 100_000), "a value cannot begin with this character"},
	} {
		begin := cpuTime(t)
		if got := parseError(t, c.text); !strings.Contains(got, c.want) {
			t.Errorf("%.20q: %.100s, want %s", c.text, got, c.want)
		}
		if spent := cpuTime(t) - begin; spent > budget {
			t.Errorf("%.20q: took %s, more than %s", c.text, spent, budget)
		}
	}
}

func TestAliasesAreLimitedInBytes(t *testing.T) {
	aliases := func(count int) string {
		return "a: &a " + strings.Repeat("x", 1<<20) + "\nb: [" + strings.Repeat("*a, ", count) + "]\n"
	}
	if got := parseError(t, aliases(16)); got != "" {
		t.Error(got)
	}
	if got := parseError(t, aliases(17)); !strings.Contains(got, "its aliases expand to more than 16 MiB") {
		t.Errorf("got %q", got)
	}
}
