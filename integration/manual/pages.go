package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// Pages is the directory of the manual.
type Pages string

// Find returns the names of the pages that have a captured block, whose fence reads "```console NAME". It fails if
// there is none.
func (p Pages) Find(block string) ([]string, error) {
	paths, err := filepath.Glob(filepath.Join(string(p), "*.md"))
	if err != nil {
		return nil, err
	}
	var pages []string
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		if strings.Contains(string(text), "\n"+fenceOf(block)) {
			pages = append(pages, filepath.Base(path))
		}
	}
	if len(pages) == 0 {
		return nil, fmt.Errorf("no page in %s has a block that begins with %q", p, fenceOf(block))
	}
	return pages, nil
}

func fenceOf(block string) string { return "```console " + block + "\n" }

// Fill replaces the content of a captured block, on each page that has it.
func (p Pages) Fill(block string, renew func(old string) string) error {
	pages, err := p.Find(block)
	if err != nil {
		return err
	}
	for _, page := range pages {
		if err := p.Edit(page, func(text string) (string, error) { return fillBlock(text, block, renew) }); err != nil {
			return err
		}
	}
	return nil
}

func fillBlock(text, block string, renew func(old string) string) (string, error) {
	before, rest, _ := strings.Cut(text, "\n"+fenceOf(block))
	old, after, isClosed := strings.Cut("\n"+rest, "\n```\n")
	if !isClosed || strings.Contains(old, "\n```") {
		return "", fmt.Errorf("the block %s is not closed", block)
	}
	return before + "\n" + fenceOf(block) + renew(strings.TrimPrefix(old, "\n")) + "```\n" + after, nil
}

// Edit replaces the text of a page. Tests in several processes may edit and read one page at once.
func (p Pages) Edit(page string, change func(text string) (string, error)) error {
	dir, err := os.Open(string(p))
	if err != nil {
		return err
	}
	defer dir.Close() // releases the lock
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	path := filepath.Join(string(p), page)
	old, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	text, err := change(string(old))
	if err != nil {
		return fmt.Errorf("%s: %w", page, err)
	}
	if err := os.WriteFile(path+".new", []byte(text), 0o644); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}
