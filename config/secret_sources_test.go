package config_test

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
)

func TestStoresAreQueriedLazilyAndOnce(t *testing.T) {
	var files config.Files
	var problems config.Problems
	var asked []string
	files.UseStores(func(_ context.Context, tag, name string) (string, error) {
		asked = append(asked, tag+" "+name)
		return "value of " + name + "\n", nil
	})
	n := files.Parse("i.yml", []byte("{a: !ssm /p/a, b: !ssm /p/a, ca: !secretsmanager pki#ca}"), &problems)
	var here, there struct {
		A  config.Secret `yaml:"a"`
		B  config.Secret `yaml:"b"`
		CA config.Text   `yaml:"ca"`
	}
	config.Decode(&files, n, &here, "", &problems)
	if err := problems.Err(); err != nil || len(asked) != 1 || here.CA != "value of pki#ca" || !here.A.IsSet() {
		t.Fatalf("after Decode: asked %q, text %q: %v", asked, here.CA, err)
	}
	clear, err := files.Resolve(t.Context(), n, "")
	if err != nil {
		t.Fatal(err)
	}
	sent, _ := config.Encode(clear)
	if err := config.DecodeText(sent, &there); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(asked, []string{"!secretsmanager pki#ca", "!ssm /p/a"}) || there.CA != here.CA ||
		!slices.Equal(config.SecretsIn(there), []string{"value of /p/a", "value of /p/a"}) {
		t.Errorf("asked %q, the host hides %q", asked, config.SecretsIn(there))
	}
}

func TestStoredProblems(t *testing.T) {
	for written, want := range map[string]string{
		"!ssm /p/gone":           "i.yml:1:4: a: it is gone",
		"!ssm /p/gone:3":         "it is gone",
		"!ssm /p/empty":          "the value of /p/empty is empty",
		"!ssm":                   "!ssm takes the name or the ARN",
		"!ssm [a]":               "!ssm takes the name or the ARN",
		"!ssm a#b":               "!ssm takes the name or the ARN",
		"!ssm arn:aws:s3:::b/k":  "!ssm takes the name or the ARN",
		"!secretsmanager app#":   "!secretsmanager takes the name or the ARN",
		"!secretsmanager a b":    "!secretsmanager takes the name or the ARN",
		"!secretsmanager a/b#pw": "it is gone",

		"!ssm arn:aws:ssm:eu-west-1:123456789012:parameter/p/a":                     "it is gone",
		"!secretsmanager arn:aws:secretsmanager:eu-west-1:123456789012:secret:a#pw": "it is gone",
	} {
		var files config.Files
		files.UseStores(func(_ context.Context, _, name string) (string, error) {
			if name == "/p/empty" {
				return "\n", nil
			}
			return "", errors.New("it is gone")
		})
		_, err := files.Resolve(t.Context(), files.Parse("i.yml", []byte("a: "+written+"\n"), &config.Problems{}), "")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", written, err, want)
		}
	}
}

func TestReadSecretTrimsAsFileDoes(t *testing.T) {
	secret, err := config.ReadSecret(filepath.Join(writeFiles(t, map[string]string{"s": "\ufeffpassword\r\n\n"}), "s"))
	if err != nil || secret.Reveal() != "password" {
		t.Errorf("%q: %v", secret.Reveal(), err)
	}
	if !config.SameSecret("password\n", secret) || config.SameSecret("password ", secret) {
		t.Error("a stored value is not trimmed as a file is")
	}
}
