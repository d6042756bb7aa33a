package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

type verdict string

const (
	passed verdict = "passed"
	failed verdict = "failed"
)

// result is a line of the results file. The file only grows, so those of several machines can be concatenated.
type result struct {
	test    string
	verdict verdict
	commit  string
	minutes float64
	digest  string // of the code and the test
}

type resultsByTest map[string]result

func (o options) resultsPath() string { return filepath.Join(o.dir, "results.txt") }

func appendResult(path string, r result) error {
	file, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(file, "%s %s %s %.1f %s\n", r.test, r.verdict, r.commit, r.minutes, r.digest)
	return errors.Join(err, file.Close())
}

// readResults returns the last result of each test that counts at a revision. A failure stands until the code changes,
// so that continuing a run does not retry it.
func readResults(path string, at revision) (resultsByTest, error) {
	results := resultsByTest{}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return results, nil
	}
	if err != nil {
		return nil, err
	}
	for i, line := range strings.Split(strings.TrimPrefix(string(text), "\ufeff"), "\n") {
		if strings.TrimSpace(line) == "" {
			continue
		}
		r, ok := parseResult(line)
		if !ok {
			return nil, fmt.Errorf("%s:%d: want a test, passed or failed, a commit, minutes and a digest: "+
				"correct or delete the line", path, i+1)
		}
		// Concatenated files are not in the order of their commits.
		if rank := at.rank(r); rank >= 0 && rank >= at.rank(results[r.test]) {
			results[r.test] = r
		}
	}
	maps.DeleteFunc(results, func(_ string, r result) bool { return r.verdict == failed && !at.isCurrent(r) })
	return results, nil
}

func parseResult(line string) (result, bool) {
	words := strings.Fields(line)
	if len(words) != 5 {
		return result{}, false
	}
	minutes, err := strconv.ParseFloat(words[3], 64)
	if err != nil {
		return result{}, false
	}
	r := result{test: words[0], verdict: verdict(words[1]), commit: words[2], minutes: minutes, digest: words[4]}
	return r, r.verdict == passed || r.verdict == failed
}
