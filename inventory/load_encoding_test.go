package inventory_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/inputfile/inputtest"
	"github.com/pgrun/pgrun/inventory"
)

func TestAByteOrderMarkHidesNothing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "hosts")
	save := func(text string) {
		if err := os.WriteFile(path, []byte("\ufeff"+text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var problems config.Problems
	save("[postgres]\r\ndb1 ansible_host=10.0.0.1\r\n")
	inv := inventory.Load([]string{path}, nil, &problems)
	if h := inv.Host("db1"); h == nil || fmt.Sprint(h.Groups, h.LoginAddress()) != "[postgres] 10.0.0.1" {
		t.Errorf("INI: %+v, %v", h, problems.Err())
	}
	save("db2\r\n")
	hosts, err := inventory.Parse("i.yml", []byte("all: {hosts: {db1:, db2:}}"), &problems).Limit("@" + path)
	if err != nil {
		t.Fatal(err)
	}
	if len(hosts) != 1 || hosts[0].Name != "db2" {
		t.Errorf("the limit has %v", hosts)
	}
}

func TestACommaDoesNotCutAConnectionVariable(t *testing.T) {
	for text, want := range map[string]string{
		"all: {hosts: {db1: {ansible_ssh_args: -o Ciphers=a,b}}}":  "i.yml:1:39: ansible_ssh_args: in braces a comma ends",
		"all: {hosts: {db1, db2: {of_another_program: a,b}, db3}}": "<nil>",
	} {
		var problems config.Problems
		inventory.Parse("i.yml", []byte(text), &problems).CheckKeys(nil, &problems)
		if got := fmt.Sprint(problems.Err()); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func TestInventoriesAsEditorsSaveThem(t *testing.T) {
	for _, text := range []string{
		"[postgres]\ndb1 ansible_host=10.0.0.1\n",
		"postgres:\n  hosts:\n    db1: {ansible_host: 10.0.0.1}\n",
		`{"postgres": {"hosts": {"db1": {"ansible_host": "10.0.0.1"}}}}`,
	} {
		forms := inputtest.Forms(text)
		forms["CR"] = strings.ReplaceAll("# hosts\n"+text, "\n", "\r") + "\n"
		for name, saved := range forms {
			var problems config.Problems
			path := filepath.Join(writeFiles(t, map[string]string{"hosts": saved}), "hosts")
			h := inventory.Load([]string{path}, nil, &problems).Host("db1")
			if h == nil || fmt.Sprint(h.Groups, h.LoginAddress()) != "[postgres] 10.0.0.1" {
				t.Errorf("%s of %q: %+v, %v", name, text, h, problems.Err())
			}
		}
	}
}
