package config_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/vault"
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/inputfile/inputtest"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

func encryptText(t *testing.T, plain string) []byte {
	t.Helper()
	text, err := vault.Encrypt([]byte(plain), "right", "")
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func vaultValue(t *testing.T, name, plain string) string {
	t.Helper()
	return fmt.Sprintf("%s: !vault %q\n", name, encryptText(t, plain))
}

func filesWith(password string) *config.Files {
	var files config.Files
	files.UseVault(vault.Keyring{vault.NewKey("", "pw", func() (string, error) { return password, nil })}.Decrypt)
	return &files
}

func TestVaultValuesAreExact(t *testing.T) {
	for _, plain := range []string{"x", "", " a\nb \n\n", "{{ a }}"} {
		files, problems := filesWith("right"), &config.Problems{}
		n, err := files.Resolve(t.Context(), files.Parse("f.yml", []byte(vaultValue(t, "a", plain)), problems), "")
		if err != nil {
			t.Fatal(err)
		}
		if _, got := yamlnode.Get(n, "a"); got.Value != plain {
			t.Errorf("%q became %q", plain, got.Value)
		}
	}
}

func TestAWrongVaultPasswordIsReportedOnce(t *testing.T) {
	files, problems := filesWith("wrong"), &config.Problems{}
	values := files.Parse("values.yml", []byte(vaultValue(t, "a", "1")+vaultValue(t, "b", "2")), problems)
	if err := problems.Err(); err != nil {
		t.Fatalf("a value is decrypted before it is needed: %v", err)
	}
	_, err := files.Resolve(t.Context(), values, "")
	problems.Absorb(err)
	files.Parse("a.yml", encryptText(t, "a: 1"), problems)
	files.Parse("b.yml", encryptText(t, "b: 1"), problems)
	problems.Forget("a.yml") // the run is not about its hosts
	got := fmt.Sprint(problems.Err())
	if !strings.HasPrefix(got, "b.yml: is encrypted") || strings.Count(got, "from pw is wrong") != 1 {
		t.Error(got)
	}
}

func TestNoProblemShowsDecryptedText(t *testing.T) {
	for _, plain := range []string{
		"port: hunter2", "port: hunter2" + strings.Repeat("x", 60), `port: "hunter2\n\"x"`, "name: 4242.42",
		"port: 1\nhunter2 x", "port: [hunter2", "port: *hunter2", "name: a: hunter2", "{name:hunter2}",
		"{name: a,hunter2}", "{name=hunter2}", "{name hunter2}",
		"name: !hunter2 x", "hunter2", "name: hunter2\nname: hunter2",
	} {
		files, problems := filesWith("right"), &config.Problems{}
		var section struct {
			Port int    `yaml:"port"`
			Name string `yaml:"name"`
		}
		config.Decode(files, files.Parse("f.yml", encryptText(t, plain), problems), &section, "", problems)
		got := fmt.Sprint(problems.Err(), problems.Warnings())
		if !strings.HasPrefix(got, "f.yml:") || strings.Contains(got, "hunter") || strings.Contains(got, "4242") {
			t.Errorf("%q: %s", plain, got)
		}
	}
}

func TestASecretInAnEncryptedFile(t *testing.T) {
	files, problems := filesWith("right"), &config.Problems{}
	_, n := yamlnode.Get(files.Parse("f.yml", encryptText(t, "a: hunter2hunter2"), problems), "a")
	var secret config.Secret
	config.Decode(files, n, &secret, "a", problems)
	if secret.Reveal() != "hunter2hunter2" || len(problems.Warnings()) > 0 {
		t.Errorf("%q, %v", secret.Reveal(), problems.Warnings())
	}
	made := &yaml.Node{Kind: yaml.ScalarNode, Value: "derived"}
	files.Adopt(made, n)
	if !files.Vaulted(made) || files.Concealed(made).Value != "***" {
		t.Error("a node that was made from it is not vaulted")
	}
	if files.Vaulted(files.Parse("plain.yml", []byte("a: 1"), problems)) {
		t.Error("a plain file is vaulted")
	}
}

func TestEncryptedFilesThatAreNoYAML(t *testing.T) {
	files, path := filesWith("right"), filepath.Join(t.TempDir(), "key")
	if _, _, err := files.ReadPlain(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	if err := os.WriteFile(path, encryptText(t, "hunter2hunter2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if content, vaulted, err := files.ReadPlain(path); string(content) != "hunter2hunter2\n" || !vaulted {
		t.Errorf("%q, %v, %v", content, vaulted, err)
	}
	n, err := files.Resolve(t.Context(), files.Parse("f.yml", []byte("!file "+path), &config.Problems{}), "")
	if err != nil {
		t.Fatal(err)
	}
	if n.Value != "hunter2hunter2" {
		t.Errorf("!file gives %q", n.Value)
	}
	if _, err := config.ReadSecret(path); err == nil {
		t.Error("the encrypted text is taken for the secret")
	}
}

func TestSizeLimitsCountTheDecryptedText(t *testing.T) {
	load := func(size int) string {
		text := encryptText(t, "a: "+strings.Repeat("x", size-3))
		var problems config.Problems
		filesWith("right").Load(filepath.Join(writeFiles(t, map[string]string{"v": string(text)}), "v"), &problems)
		return fmt.Sprint(problems.Err())
	}
	if got := load(inputfile.MaxSize); got != "<nil>" {
		t.Error(got)
	}
	if got := load(inputfile.MaxSize + 1); !strings.Contains(got, "is larger than 4 MiB") {
		t.Error(got)
	}
}

func TestEncryptedFilesAsEditorsSaveThem(t *testing.T) {
	for name, saved := range inputtest.Forms("a: größe\n") {
		for _, text := range []string{saved, inputtest.Forms(string(encryptText(t, saved)))[name]} {
			var problems config.Problems
			_, a := yamlnode.Get(filesWith("right").Parse("v.yml", []byte(text), &problems), "a")
			if a == nil || a.Value != "größe" {
				t.Errorf("%s: %v, %v", name, a, problems.Err())
			}
		}
	}
}
