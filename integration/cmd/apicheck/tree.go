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

// export writes the files of a commit into a folder.
func export(root, commit, folder string) error {
	if _, err := output(root, "git", "cat-file", "-e", commit+"^{commit}"); err != nil {
		return fmt.Errorf("this clone lacks the commit %s of the last release, so nothing was compared: "+
			"in a shallow clone, run `git fetch --unshallow`: %w", commit, err)
	}
	archive := filepath.Join(folder, "release.tar")
	if _, err := output(root, "git", "archive", "--output", archive, commit); err != nil {
		return err
	}
	_, err := output(folder, "tar", "-xf", archive)
	return err
}

// rolePackages returns the folders of the roles in a tree: those that the registry imports.
func rolePackages(tree string) ([]string, error) {
	imports, err := output(tree, "go", "list", "-f", `{{join .Imports " "}}`, "./roles")
	if err != nil {
		return nil, err
	}
	var folders []string
	for path := range strings.FieldsSeq(imports) {
		if name, ok := strings.CutPrefix(path, module+"/roles/"); ok {
			folders = append(folders, "roles/"+name)
		}
	}
	if len(folders) == 0 {
		return nil, fmt.Errorf("package roles in %s imports no role, so the roles cannot be compared", tree)
	}
	return folders, nil
}

// load compiles the packages in some folders of a tree, and returns their types by folder.
func load(tree string, folders []string) (map[string]*types.Package, error) {
	// With -trimpath a package that has not changed is in the build cache, wherever the tree is.
	args := []string{"list", "-trimpath", "-export", "-f", "{{.ImportPath}} {{.Export}}"}
	for _, folder := range folders {
		args = append(args, "./"+folder)
	}
	lines, err := output(tree, "go", args...)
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
	for _, folder := range folders {
		if packages[folder], err = compiled.Import(module + "/" + folder); err != nil {
			return nil, fmt.Errorf("package %s: %w", folder, err)
		}
	}
	return packages, nil
}

func output(folder, program string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stderr = folder, &stderr
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0", "GOWORK=off")
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", program, args[0], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(out), nil
}
