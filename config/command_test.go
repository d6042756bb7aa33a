package config_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
)

func TestCommand(t *testing.T) {
	for name, c := range map[string]struct{ written, want, problem string }{
		"a program":            {`[sh, -c, 'cat word -']`, "read and written", ""},
		"one that fails":       {`[sh, -c, 'echo no token >&2; exit 2']`, "", "the command sh: exit status 2: no token"},
		"none of that name":    {`[/nowhere/sign]`, "", "the command /nowhere/sign: there is no such file"},
		"a line":               {`step ca sign`, "", "a list is expected, not the string"},
		"a secret in its list": {`[step, !env TOKEN]`, "", "run[1]: !env is for secrets"},
		"open to others":       {`[open/sign]`, "", "the program open/sign is not run: its directory "},
		"a script of others": {`[sh, open/sign]`, "", "the program sh is not run with the argument open/sign: its " +
			"directory "},
		"a device": {`[cat, /dev/null, -]`, "written", ""},
	} {
		t.Run(name, func(t *testing.T) {
			dir := writeFiles(t, map[string]string{"i.yml": "run: " + c.written + "\nkey: !file word\n", "word": "read and ",
				"open/sign": ""})
			if err := os.Chmod(filepath.Join(dir, "open"), 0o777); err != nil {
				t.Fatal(err)
			}
			var files config.Files
			var problems config.Problems
			n := files.Load(filepath.Join(dir, "i.yml"), &problems)
			files.CheckTrust(config.NewTrust(), func(string) bool { return false }, &problems)
			var section struct {
				Run config.Command `yaml:"run"`
				Key config.Secret  `yaml:"key"`
			}
			config.Decode(&files, n, &section, "", &problems)
			got, err := "", problems.Err()
			if err == nil { // the controller decodes a section again when it knows the secrets
				if n, err = files.Resolve(t.Context(), n, ""); err != nil {
					t.Fatal(err)
				}
				config.Decode(&files, n, &section, "", &problems)
				got, err = section.Run.Output(t.Context(), []byte("written"))
			}
			if got != c.want || (err != nil) != (c.problem != "") || err != nil && !strings.Contains(err.Error(), c.problem) {
				t.Errorf("%q, %v; want %q, %q", got, err, c.want, c.problem)
			}
		})
	}
}
