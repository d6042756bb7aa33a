package main

import (
	"bytes"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const module = "github.com/pgrun/pgrun"

// exportCommit writes the files of a commit to a directory.
func exportCommit(root, commit, dir string) error {
	if _, err := commandOutput(root, "git", "cat-file", "-e", commit+"^{commit}"); err != nil {
		return fmt.Errorf("this clone lacks the commit %s of the last release, so nothing was compared: "+
			"in a shallow clone, run `git fetch --unshallow`: %w", commit, err)
	}
	archive := filepath.Join(dir, "release.tar")
	if _, err := commandOutput(root, "git", "archive", "--output", archive, commit); err != nil {
		return err
	}
	_, err := commandOutput(dir, "tar", "-xf", archive)
	return err
}

// rolePackages returns the directories of the roles that a tree's registry imports.
func rolePackages(tree string) ([]string, error) {
	imports, err := commandOutput(tree, "go", "list", "-f", `{{join .Imports " "}}`, "./roles")
	if err != nil {
		return nil, err
	}
	var dirs []string
	for path := range strings.FieldsSeq(imports) {
		if name, ok := strings.CutPrefix(path, module+"/roles/"); ok {
			dirs = append(dirs, "roles/"+name)
		}
	}
	if len(dirs) == 0 {
		return nil, fmt.Errorf("package roles in %s imports no role, so the roles cannot be compared", tree)
	}
	return dirs, nil
}

// loadPackages compiles the packages in the given directories of a tree and returns their types by directory.
func loadPackages(tree string, dirs []string) (map[string]*types.Package, error) {
	// With -trimpath, an unchanged package hits the build cache regardless of the tree's location.
	args := []string{"list", "-trimpath", "-export", "-f", "{{.ImportPath}} {{.Export}}"}
	for _, dir := range dirs {
		args = append(args, "./"+dir)
	}
	lines, err := commandOutput(tree, "go", args...)
	if err != nil {
		return nil, err
	}
	files := map[string]string{}
	for line := range strings.Lines(lines) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	compiled := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(files[path])
	})
	packages := map[string]*types.Package{}
	for _, dir := range dirs {
		if packages[dir], err = compiled.Import(module + "/" + dir); err != nil {
			return nil, fmt.Errorf("package %s: %w", dir, err)
		}
	}
	return packages, nil
}

func commandOutput(dir, program string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0", "GOWORK=off")
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", program, args[0], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(out), nil
}
