package lastrelease

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
)

// commit is the last release, 0.7.0.
const commit = "b247cd2a"

const moduleRoot = "../../.."

// applyUpgradeSteps edits the manual as CHANGELOG.md tells its readers to. A change that breaks an example on purpose
// adds the old and the new text here.
func applyUpgradeSteps(text string) string { return strings.NewReplacer().Replace(text) }

var loadRelease = sync.OnceValues(func() (fs.FS, error) {
	var stderr bytes.Buffer
	git := exec.Command("git", "archive", commit, "README.md", "docs", "example_test.go", "testdata/example",
		"playbooks/examples")
	git.Dir, git.Stderr = moduleRoot, &stderr
	archive, err := git.Output()
	if err != nil {
		return nil, fmt.Errorf("cannot read the release %s; a shallow clone needs git fetch --unshallow: %w: %s",
			commit, err, &stderr)
	}
	files, r := fstest.MapFS{}, tar.NewReader(bytes.NewReader(archive))
	for {
		header, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files, nil
		}
		if err != nil {
			return nil, err
		}
		data, err := io.ReadAll(r)
		if err != nil {
			return nil, err
		}
		if header.Typeflag == tar.TypeReg {
			files[header.Name] = &fstest.MapFile{Data: []byte(applyUpgradeSteps(string(data)))}
		}
	}
})

func readReleased(t *testing.T, name string) string {
	t.Helper()
	files, err := loadRelease()
	must(t, err)
	data, err := fs.ReadFile(files, name)
	must(t, err)
	return string(data)
}

func globReleased(t *testing.T, pattern string) []string {
	t.Helper()
	files, err := loadRelease()
	must(t, err)
	names, err := fs.Glob(files, pattern)
	must(t, err)
	if len(names) == 0 {
		t.Fatalf("the release has no %s", pattern)
	}
	return names
}

func listPages(t *testing.T) []string {
	t.Helper()
	return append(globReleased(t, "docs/*.md"), "README.md")
}

// block is a fenced block of code, without its indentation.
type block struct {
	place, language, text string
}

var fenced = regexp.MustCompile("(?ms)^( *)```(\\w*)[^\n]*\n(.*?)^ *```$")

func listBlocks(t *testing.T, page string) []block {
	t.Helper()
	text := readReleased(t, page)
	var blocks []block
	for _, at := range fenced.FindAllStringSubmatchIndex(text, -1) {
		indent, language, code := text[at[2]:at[3]], text[at[4]:at[5]], text[at[6]:at[7]]
		blocks = append(blocks, block{
			place: formatPlace(page, text[:at[0]]), language: language,
			text: strings.ReplaceAll("\n"+code, "\n"+indent, "\n")[1:],
		})
	}
	return blocks
}

func findBlock(t *testing.T, page, language string) string {
	t.Helper()
	for _, b := range listBlocks(t, page) {
		if b.language == language {
			return b.text
		}
	}
	t.Fatalf("%s has no block of %s", page, language)
	return ""
}

// formatPlace names the line that follows the text before.
func formatPlace(page, before string) string {
	return fmt.Sprintf("%s:%d", page, strings.Count(before, "\n")+1)
}

// wantAtLeast guards against a pattern that no longer finds the examples.
func wantAtLeast(t *testing.T, found, want int, what string) {
	t.Helper()
	t.Logf("%d %s", found, what)
	if found < want {
		t.Errorf("found only %d %s, want at least %d", found, what, want)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
