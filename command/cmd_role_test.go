package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/runner"
)

type ownRole struct {
	runner.Role `yaml:"-"`
	Text        string        `yaml:"text"`
	Token       config.Secret `yaml:"token"`
}

func TestRolePrintsTheKeysOfACustomRole(t *testing.T) {
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	own := runner.Entry{Name: "greeting", New: func() runner.Role {
		return &ownRole{Text: "Welcome.", Token: config.NewSecret("not for print")}
	}}
	p := &program{registry: runner.Registry{own}, stdout: out, stderr: out}
	code := p.main([]string{"mine", "role", "greeting"})
	text, err := os.ReadFile(out.Name())
	if err != nil {
		t.Fatal(err)
	}
	if code != 0 || !strings.HasSuffix(string(text), "greeting:\n  text: Welcome.\n  token: '***'\n") {
		t.Errorf("exit %d:\n%s", code, text)
	}
}
