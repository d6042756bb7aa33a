package inventory_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
)

func anyScript(string) error { return nil }

// The golden files are what ansible-core 2.14 prints. Later versions add _meta.profile.
func TestOtherFormatsEqualAnsible(t *testing.T) {
	for source, file := range map[string]string{
		"testdata/ini/hosts":       "testdata/ini/list.json.golden",
		"testdata/script":          "testdata/script.json.golden",
		"db1,db2:2222, 192.0.2.1,": "testdata/hostlist.json.golden",
	} {
		var p config.Problems
		inv := inventory.LoadWith(t.Context(), inventory.Options{Paths: []string{source}, CheckScript: anyScript}, &p)
		var text strings.Builder
		golden, err := os.ReadFile(file)
		var got, want map[string]map[string]any
		err = errors.Join(err, p.Err(), inv.List(&text), json.Unmarshal(golden, &want))
		if err = errors.Join(err, json.Unmarshal([]byte(text.String()), &got)); err != nil {
			t.Fatal(err)
		}
		if delete(got["_meta"], "profile"); !reflect.DeepEqual(got, want) {
			t.Errorf("%s:\n got %v\nwant %v", source, got, want)
		}
	}
}

func TestBadINI(t *testing.T) {
	for text, want := range map[string]string{
		"[db]\ndb1 a\n":                          "i.yml:2:5: name=value is expected",
		"[db]\ndb1 a='b\n":                       "i.yml:2:5: a quote is not closed",
		"[db]\na=b\n":                            "i.yml:2:1: a host is expected",
		"[db:var]\n":                             `i.yml:1:1: unknown kind of section "var" (did you mean "vars"?)`,
		"[db]\n[web servers]\n":                  "i.yml:2:1: a section header must be",
		"[db:vars]\na=b\n":                       `i.yml:1:1: no section defines the group "db"`,
		"[db:children]\n  east\n":                `i.yml:2:3: no section defines the group "east"`,
		"[db:children]\na b\n":                   "i.yml:2:1: below [db:children] each line",
		"[all:vars]\na\n":                        "i.yml:2:1: below [all:vars] each line",
		"[db]\ndb[3:1]\n":                        "i.yml:2:1: db.hosts: \"db[3:1]\": a range must begin",
		"[db]\ndb1 ansible_port=x\n":             "i.yml:2:18: ansible_port: a number",
		"[db]\ndb1 ansible_password=a hunter2\n": "db1 ansible_password=***\n",
		"[db]\ndb1 x ansible_ssh_pass=hunter2\n": "ansible_ssh_pass=***\n",
		"[a:children]\nb\n[b:children]\na\n":     "would contain itself",
	} {
		if got := problemsOf(t, text); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%q\n got %s\nwant %s", text, got, want)
		}
	}
}

func TestINIInADirectory(t *testing.T) {
	var p config.Problems
	inv := inventory.Load([]string{writeFiles(t, map[string]string{
		"1.yml": "db: {hosts: {db1: }}", "2": "[db:vars]\na=1\n[site:children]\ndb\n", "3.ini": "lb1\n", "4.orig": "[x]\nx\n",
	})}, nil, &p)
	if err := p.Err(); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(hostNames(inv.Hosts), inv.Hosts[0].Groups); got != "db1 lb1[db site]" {
		t.Error(got)
	}
}

func TestBadScripts(t *testing.T) {
	for _, c := range []struct {
		body    string
		mode    os.FileMode
		listing inventory.Listing
		want    string
	}{
		{"echo no token >&2; exit 3", 0o700, inventory.Ask, "the script fails when run with --list: exit status 3: no token"},
		{"echo hunter2", 0o700, inventory.Ask, "the script prints no JSON when run with --list"},
		{"echo []", 0o700, inventory.Ask, "no JSON object"},
		{`[ $1 = --list ] && echo '{"a": ["b"]}'`, 0o700, inventory.Ask, "fails when run with --host b"},
		{`echo '{"a": 1, "_meta": {"hostvars": {}}}'; exit 1`, 0o600, inventory.Ask, "chmod +x"},
		{"exit 1", 0o707, inventory.Ask, "is not run: it is writable by everybody"},
		{"exit 1", 0o700, inventory.Unlisted, "but EC2 instances do not run inventory scripts"},
		{"exit 1", 0o700, inventory.Offline, "<nil>"},
	} {
		path := filepath.Join(writeFiles(t, map[string]string{"i": "#!/bin/sh\n" + c.body}), "i")
		if err := os.Chmod(path, c.mode); err != nil {
			t.Fatal(err)
		}
		var p config.Problems
		inventory.LoadWith(t.Context(), inventory.Options{Paths: []string{path}, Listing: c.listing}, &p)
		if got := fmt.Sprint(p.Err()); !strings.Contains(got, c.want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s\n got %s\nwant %s", c.body, got, c.want)
		}
	}
}

func TestImplicitLocalhost(t *testing.T) {
	inv := mustLoad(t, "all: {vars: {a: b, ansible_connection: ssh}, hosts: {db1: {ansible_connection: local}}}")
	for _, name := range []string{"localhost", "127.0.0.1"} {
		hosts, err := inv.Match(name + ",all")
		if err != nil {
			t.Fatal(err)
		}
		var p config.Problems
		h := inv.Host(name)
		if hostNames(hosts) != name+" db1" || h.Groups != nil || h.Section("a").Value != "b" || !inv.Connection(h, &p).Local {
			t.Errorf("%s: %s, %+v", name, hostNames(hosts), h)
		}
	}
	if hostNames(inv.Hosts) != "db1" || !inv.Connection(inv.Hosts[0], &config.Problems{}).Local {
		t.Errorf("the hosts are %s", hostNames(inv.Hosts))
	}
	if inv = mustLoad(t, "all: {hosts: {localhost: }}"); inv.Connection(inv.Host("localhost"), &config.Problems{}).Local {
		t.Error("the inventory's own localhost is not reached over SSH")
	}
}
