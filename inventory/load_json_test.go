package inventory_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
)

func TestJSONIsReadAlikeEverywhere(t *testing.T) {
	const vars = `{"v": ["\ud83d\ude42", "a\/b", 1e-05, 2E3, 1.50, "yes", null, {"__ansible_unsafe": "{{ x }}"}]}`
	const want = `["🙂","a/b",1e-05,2000.0,1.5,"yes",null,{"__ansible_unsafe":"{{ x }}"}]`
	dir := writeFiles(t, map[string]string{
		"hosts.json":   `{"all": {"hosts": {"db1": ` + vars + `}}}`,
		"beside/hosts": "db1\n", "beside/group_vars/all.json": vars,
		"script": "#!/bin/sh\nprintf '\\357\\273\\277%s' '" + `{"g": ["db1"], "_meta": {"hostvars": {"db1": ` + vars + "}}}'",
	})
	if err := os.Chmod(filepath.Join(dir, "script"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"hosts.json", "beside/hosts", "script"} {
		var problems config.Problems
		inv := inventory.Load([]string{filepath.Join(dir, name)}, nil, &problems)
		if err := problems.Err(); err != nil {
			t.Fatal(err)
		}
		var listed, compact bytes.Buffer
		if err := inv.List(&listed); err != nil {
			t.Fatal(err)
		}
		if err := json.Compact(&compact, listed.Bytes()); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(compact.String(), want) {
			t.Errorf("%s: %s", name, &compact)
		}
	}
	var problems config.Problems
	inv := inventory.Load([]string{"db1,"}, []string{`{"v": "\ud83d\ude42\/"}`}, &problems)
	if got, _ := inv.TakeExtra("v", &problems); got != "🙂/" {
		t.Errorf("-e: %q, %v", got, problems.Err())
	}
}

func TestAScriptMustPrintUTF8(t *testing.T) {
	path := filepath.Join(t.TempDir(), "script")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+`printf '{"g": {"vars": {"a": "caf\351"}}}'`), 0o700); err != nil {
		t.Fatal(err)
	}
	var problems config.Problems
	inventory.Load([]string{path}, nil, &problems)
	if got := fmt.Sprint(problems.Err()); !strings.Contains(got, "not UTF-8") {
		t.Error(got)
	}
}
