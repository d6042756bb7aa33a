package openssh

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/inventory"
)

func TestProxyCommandGetsItsTokens(t *testing.T) {
	r := Resolver{Machine: home(t, map[string]string{"config": "Host db1\n HostName %h.example.com\n"})}
	for command, want := range map[string]string{
		"relay %r@%h:%p %n 100%% %%h":  "relay admin@db1.example.com:22 db1 100% %h",
		`sh -c "relay 'port=%p'"`:      `sh -c "relay 'port=22'"`,
		`"relay %p"`:                   "relay 22",
		`"/my tools/relay" --as "%r"`:  `"/my tools/relay" --as "admin"`,
		"exec ssh gate nc %h %p":       "ssh gate nc db1.example.com 22",
		"none":                         "",
		"ssh -W %h:%p gate.example.eu": "",
	} {
		c := inventory.Connection{User: "admin", CommonArgs: []string{"-o", "ProxyCommand=" + command}}
		got, err := r.Resolve(c, "db1")
		if err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		if got.Command != want {
			t.Errorf("%s: got %q, want %q", command, got.Command, want)
		}
	}
}

func TestTokensCannotInjectShellSyntax(t *testing.T) {
	r := Resolver{Machine: home(t, nil)}
	args := []string{"-o", "ProxyCommand=relay %h %r"}
	for _, c := range "'`\"$\\;&<>|(){},*?[#~!= \n" {
		name := "a" + string(c) + "b"
		if _, err := r.Resolve(inventory.Connection{CommonArgs: args}, name); err == nil {
			t.Errorf("the host %q was taken", name)
		}
		if _, err := r.Resolve(inventory.Connection{CommonArgs: args, User: name}, "db1"); err == nil {
			t.Errorf("the user %q was taken", name)
		}
	}
	unused := inventory.Connection{User: `corp\me`, CommonArgs: []string{"-o", "ProxyCommand=relay %h"}}
	if _, err := r.Resolve(unused, "fd00::1"); err != nil {
		t.Errorf("a user that the command does not get: %v", err)
	}
}

func TestProxyCommandOfAFileThatOthersCanChange(t *testing.T) {
	m := home(t, map[string]string{"config": "Host gate\n ProxyCommand relay %h\nHost db2\n ProxyJump gate\n"})
	got, err := Resolver{Machine: m}.Resolve(inventory.Connection{}, "db2")
	if err != nil {
		t.Fatal(err)
	}
	if got.Command != "" || got.Via[0].Command != "relay gate" {
		t.Errorf("the host has %q, its jump host %q", got.Command, got.Via[0].Command)
	}
	if err := os.Chmod(filepath.Join(m.Home, ".ssh", "config"), 0o666); err != nil {
		t.Fatal(err)
	}
	if _, err := (Resolver{Machine: m}).Resolve(inventory.Connection{}, "db1"); err != nil {
		t.Errorf("a host without a command: %v", err)
	}
	_, err = Resolver{Machine: m}.Resolve(inventory.Connection{}, "db2")
	if err == nil {
		t.Fatal("the command was taken")
	}
	if text := err.Error(); !strings.Contains(text, "config:2") || !strings.Contains(text, "chmod o-w") {
		t.Error(err)
	}
}
