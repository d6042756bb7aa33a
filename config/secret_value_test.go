package config_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// secretIn returns the secret of a file with a content, and the warnings.
func secretIn(t *testing.T, content string) (secret string, warnings []config.Problem, err error) {
	t.Helper()
	dir := writeFiles(t, map[string]string{"db.yml": "password: !file pw\n", "pw": content})
	var files config.Files
	var problems config.Problems
	resolved, err := files.Resolve(t.Context(), files.Load(filepath.Join(dir, "db.yml"), &problems), "")
	if err != nil {
		return "", nil, err
	}
	return yamlnode.Find(resolved, "password").Value, problems.Warnings(), nil
}

func TestSecretFilesAsEditorsSaveThem(t *testing.T) {
	const space = "/pw has a space at its beginning or end, which counts as part of the secret"
	for _, c := range []struct{ content, secret, warning string }{
		{"hunter two\r\n", "hunter two", ""},
		{"hunter2 \n", "hunter2 ", space},
		{"\thunter2", "\thunter2", space},
		{"hunter2\u00a0\r\n", "hunter2\u00a0", space},
		{"\ufeffhunter2\n", "hunter2", "/pw begins with a byte order mark, which pgrun leaves out"},
		{"\xff\xfep\x00w\x00\r\x00\n\x00", "pw", "/pw begins with a byte order mark"},
		{"hunter2\n\n", "hunter2", "/pw ends with empty lines, which pgrun leaves out"},
		{"hunter2\r\n \r\n\r\n", "hunter2", "/pw ends with empty lines"},
		{"BEGIN\nEND\n\n", "BEGIN\nEND\n", ""},
	} {
		secret, warnings, err := secretIn(t, c.content)
		if err != nil {
			t.Fatalf("%q: %v", c.content, err)
		}
		if secret != c.secret {
			t.Errorf("%q is read as %q, want %q", c.content, secret, c.secret)
		}
		told := ""
		for _, warning := range warnings {
			told += warning.Text()
		}
		if !strings.Contains(told, c.warning) || c.warning == "" && told != "" || strings.Contains(told, "hunter") {
			t.Errorf("%q: warned %q, want %q", c.content, told, c.warning)
		}
	}
}

func TestSecretFilesThatHaveNoSecret(t *testing.T) {
	for content, want := range map[string]string{
		"p\x00w\x00":     "/pw is not text: a secret must be UTF-8",
		"\ufeff\r\n\r\n": "/pw is empty",
	} {
		_, _, err := secretIn(t, content)
		if err == nil {
			t.Fatalf("%q passes", content)
		}
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", content, err, want)
		}
	}
}

func TestAQuotedTagIsNoSecret(t *testing.T) {
	for written, isRefused := range map[string]bool{
		`"!file secrets/app"`: true, `' !env PW'`: true, `"!command[pass]"`: true, `"!ssm /a"`: true,
		`"!secretsmanager a"`: true, `"!vault |\n  $ANSIBLE_VAULT"`: true, ">\n  !file secrets/app": true,
		`"!filed-away"`: false, `"my !file x"`: false, `!file secrets/app`: false,
	} {
		var files config.Files
		var problems config.Problems
		var secret config.Secret
		config.Decode(&files, files.Parse("f.yml", []byte(written), &problems), &secret, "password", &problems)
		if got := fmt.Sprint(problems.Err()); strings.Contains(got, "one of pgrun's tags") != isRefused {
			t.Errorf("%s: %s", written, got)
		}
	}
}
