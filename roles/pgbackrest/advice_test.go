package pgbackrest_test

import (
	"go/scanner"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// From 2.59 on, pgBackRest refuses to run as root except for a restore, so advice with a command must name the user.
func TestAdviceNamesTheUser(t *testing.T) {
	command := regexp.MustCompile("`pgbackrest (--|info|check|expire|backup|verify|start|stanza|archive|repo)")
	for _, pattern := range []string{
		"*.go", "*/*.go", "../internal/*/*/*.go", "../../internal/hostcmd/backup/*.go",
	} {
		files, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var s scanner.Scanner
			s.Init(token.NewFileSet().AddFile(file, -1, len(source)), source, nil, 0)
			for _, kind, text := s.Scan(); kind != token.EOF; _, kind, text = s.Scan() {
				if command.MatchString(text) && !strings.Contains(text, "as postgres") {
					t.Errorf("%s: %s", file, text)
				}
			}
		}
	}
}
