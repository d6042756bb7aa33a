package command

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/aws/awstest"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/roles"
)

// parameterStore has values by "region name". The value "late" appears only once it is written to.
type parameterStore map[string]string

func (s parameterStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var input struct {
		Name, Value, Type string
		Overwrite         bool
	}
	json.NewDecoder(r.Body).Decode(&input)
	key := strings.Split(r.Header.Get("Authorization"), "/")[2] + " " + input.Name
	refuse := func(code string) { http.Error(w, `{"__type": "`+code+`"}`, http.StatusBadRequest) }
	switch get := r.Header.Get("X-Amz-Target") == "AmazonSSM.GetParameter"; {
	case s[key] == "shut":
		refuse("AccessDeniedException")
	case get && (s[key] == "" || s[key] == "late"):
		refuse("ParameterNotFound")
	case get:
		fmt.Fprintf(w, `{"Parameter": {"Value": %q}}`, s[key])
	case s[key] != "" && !input.Overwrite:
		refuse("ParameterAlreadyExists")
	case input.Type == "SecureString":
		s[key] = input.Value
		fmt.Fprint(w, "{}")
	}
}

// putIn runs put-secrets in a directory with an inventory and its secrets. more overrides those files.
func putIn(t *testing.T, flags string, more map[string]string) (code int, output string) {
	t.Chdir(t.TempDir())
	files := map[string]string{
		"inventory/hosts.yml":          "all: {hosts: {db1: {address: 10.0.0.1}}}",
		"inventory/group_vars/all.yml": "patroni: {superuser_password: !ssm /p/a, rewind_password: !ssm /p/b}",
		"secrets/a":                    "hush-of-a\n", "secrets/b": "hush-of-b\n",
	}
	maps.Copy(files, more)
	for name, text := range files {
		os.MkdirAll(filepath.Dir(name), 0o700)
		if text != "" {
			os.WriteFile(name, []byte(text), 0o600)
		}
	}
	out, _ := os.Create("out")
	defer out.Close()
	p := &program{registry: roles.Registry(), stdout: out, stderr: out}
	if !strings.Contains(flags, "--regions") {
		flags += " --regions eu-west-1,eu-west-2"
	}
	code = p.main(strings.Fields("pgrun put-secrets -i inventory " + flags))
	text, _ := os.ReadFile("out")
	return code, string(text)
}

func TestPutSecrets(t *testing.T) {
	const last = "eu-west-2 /p/b"
	type files = map[string]string
	for name, c := range map[string]struct {
		has, flags string // has is the value of the last parameter
		files      files
		code       int
		says       string
		written    int
	}{
		"new":           {says: last + ": created", written: 4},
		"equal":         {has: "hush-of-b", says: last + ": unchanged", written: 3},
		"check":         {flags: "--check", code: 7, says: last + ": would be created"},
		"differs":       {has: "hush-other", code: 6, says: last + ": differs from secrets/b"},
		"another named": {has: "hush-other", flags: "--overwrite /p/a", code: 6, says: "nothing was written"},
		"overwritten":   {has: "hush-other", flags: "--overwrite /p/b", says: last + ": overwritten", written: 4},
		"unknown name":  {flags: "--overwrite b", code: 4, says: "such as /p/a"},
		"a race":        {has: "late", code: 6, says: "was just created by someone else", written: 3},
		"no right":      {has: "shut", code: 1, says: "ssm:GetParameter on /p/b in eu-west-2 is not allowed"},
		"no region":     {flags: "--regions europe", code: 4, says: `"europe" is not an AWS region`},
		"no file":       {files: files{"secrets/b": ""}, code: 4, says: "there is no file secrets/b"},
		"empty file":    {files: files{"secrets/b": "\n"}, code: 4, says: "secrets/b is empty"},
		"too large":     {files: files{"secrets/b": strings.Repeat("x", 4097)}, code: 4, says: "holds at most 4096"},
		"only in AWS": {
			has: "hush-other", flags: "--regions eu-west-2", files: files{"secrets/b": ""},
			says: "no file to compare", written: 1,
		},
		"one file for two": {
			files: files{"inventory/host_vars/db1.yml": "patroni: {rewind_password: !ssm /q/b}"},
			code:  4, says: "secrets/b would also be uploaded as parameter /p/b",
		},
	} {
		t.Run(name, func(t *testing.T) {
			store := parameterStore{last: c.has}
			awstest.Serve(t, store)
			code, output := putIn(t, c.flags, c.files)
			written := 0
			for key, value := range store {
				if value == "hush-of-"+key[len(key)-1:] && (key != last || value != c.has) {
					written++
				}
			}
			if code != c.code || written != c.written || !strings.Contains(output, c.says) || strings.Contains(output, "hush") {
				t.Errorf("exit %d, store %v:\n%s", code, store, output)
			}
		})
	}
}

func TestInventoryReadsWhatWasPut(t *testing.T) {
	store := parameterStore{}
	awstest.Serve(t, store)
	putIn(t, "", nil)
	delete(store, "eu-west-1 /p/b")
	inv := inventory.Load([]string{"inventory"}, nil, &config.Problems{})
	section := inv.Host("db1").Section("patroni")
	_, a := yamlnode.Get(section, "superuser_password")
	if got, err := inv.Files.Resolve(t.Context(), a, ""); err != nil || got.Value != "hush-of-a" {
		t.Errorf("%v: %v", got, err)
	}
	const want = "all.yml:1:59: patroni.rewind_password: /p/b in eu-west-1: there is no such parameter"
	if _, err := inv.Files.Resolve(t.Context(), section, "patroni"); !strings.Contains(fmt.Sprint(err), want) {
		t.Error(err)
	}
}
