package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/integration/internal/suite"
)

// digestsByTest has for each test a digest of what decides its result.
type digestsByTest map[string]string

// digestTests covers the code, and the tests of each test's own directory. So a result outlasts a change of the manual,
// or of other tests.
func digestTests(ctx context.Context, tests []suite.Test) (digestsByTest, error) {
	tracked, err := listFiles(ctx, "--cached", ":!*.md", ":!*.png", ":!"+groupsPath)
	if err != nil {
		return nil, err
	}
	untracked, err := listUntrackedCode(ctx)
	if err != nil {
		return nil, err
	}
	code, testsByDir := sha256.New(), map[string]string{}
	for _, file := range slices.Sorted(slices.Values(append(tracked, untracked...))) {
		content, err := os.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) {
			continue // deleted, and not yet committed
		}
		if err != nil {
			return nil, err
		}
		line := fmt.Sprintf("%s %x\n", file, sha256.Sum256(content))
		if strings.HasSuffix(file, "_test.go") {
			testsByDir[path.Dir(file)] += line
		} else {
			fmt.Fprint(code, line)
		}
	}
	digests := digestsByTest{}
	for _, test := range tests {
		own := testsByDir["integration/tests/"+test.Dir]
		digests[test.Name] = fmt.Sprintf("%.6x", sha256.Sum256(append(code.Sum(nil), own...)))
	}
	return digests, nil
}

// listUntrackedCode leaves out other untracked files, since the run's own output may be among them.
func listUntrackedCode(ctx context.Context) ([]string, error) {
	return listFiles(ctx, "--others", "--exclude-standard", "*.go", "*.yml", "*.tmpl", "*.sql")
}

func listFiles(ctx context.Context, args ...string) ([]string, error) {
	paths, err := runGit(ctx, append([]string{"ls-files", "-z"}, args...)...)
	return strings.FieldsFunc(paths, func(r rune) bool { return r == 0 }), err
}
