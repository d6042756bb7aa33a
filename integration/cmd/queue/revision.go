package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/integration/docker"
	"github.com/pgrun/pgrun/integration/internal/suite"
)

const commitLength = 8

// revision names the code under test.
type revision struct {
	current string   // the commit; with uncommitted changes, followed by "+" and their digest
	earlier []string // commits whose passes count too, the oldest first
	digests digestsByTest
}

// isCurrent reports whether a test would now run the code that gave a result.
func (r revision) isCurrent(of result) bool {
	return of.test != "" && of.digest == r.digests[of.test]
}

// rank returns a greater number for a result of later code, and -1 for one that does not count.
func (r revision) rank(of result) int {
	if r.isCurrent(of) {
		return len(r.earlier)
	}
	return slices.Index(r.earlier, of.commit)
}

func runGit(ctx context.Context, args ...string) (string, error) {
	return docker.Run(ctx, nil, "git", args...)
}

func readRevision(ctx context.Context, since string, tests []suite.Test) (revision, error) {
	head, err := runGit(ctx, "rev-parse", "HEAD")
	if err != nil {
		return revision{}, err
	}
	changes, err := digestChanges(ctx)
	if err != nil {
		return revision{}, err
	}
	r := revision{current: head[:commitLength] + changes}
	if r.digests, err = digestTests(ctx, tests); err != nil {
		return revision{}, err
	}
	if since == "" {
		return r, nil
	}
	if _, err := runGit(ctx, "merge-base", "--is-ancestor", "--end-of-options", since, "HEAD"); err != nil {
		return revision{}, fmt.Errorf("SINCE=%s: want a commit in the history of HEAD", since)
	}
	commits, err := runGit(ctx, "rev-list", "--topo-order", "--reverse", "HEAD", "--not", since+"^@")
	for commit := range strings.FieldsSeq(commits) {
		r.earlier = append(r.earlier, commit[:commitLength])
	}
	return r, err
}

// digestChanges returns "" if the working tree is clean.
func digestChanges(ctx context.Context) (string, error) {
	changes, err := runGit(ctx, "diff", "--binary", "--no-ext-diff", "HEAD")
	if err != nil {
		return "", err
	}
	untracked, err := listUntrackedCode(ctx)
	if err != nil {
		return "", err
	}
	for _, path := range untracked {
		content, err := os.ReadFile(path)
		if err != nil {
			return "", err
		}
		changes += path + string(content)
	}
	if changes == "" {
		return "", nil
	}
	return fmt.Sprintf("+%.3x", sha256.Sum256([]byte(changes))), nil
}
