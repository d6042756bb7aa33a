package openssh

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/base/inputfile/inputtest"
	"github.com/pgrun/pgrun/inventory"
)

// home makes a machine with these files below ~/.ssh.
func home(t *testing.T, files map[string]string) Machine {
	t.Helper()
	m := Machine{User: "operator", Home: t.TempDir(), SystemConfig: "/nonexistent/ssh_config", SystemKnownHosts: "/nonexistent/known_hosts"}
	for name, text := range files {
		path := filepath.Join(m.Home, ".ssh", name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

func TestPrecedence(t *testing.T) {
	m := home(t, map[string]string{"config": `
Host db*
  HostName %h.example.com
  User from-config
  Port 2201 # don't
# isn't "this
  IdentityFile ~/.ssh/%r@%h
  UserKnownHostsFile "~/.ssh/known one" ~/.ssh/known2
Host *
  User too-late
  ConnectTimeout 7
`})
	type want struct {
		user, address string
		named         string
	}
	cases := map[string]struct {
		connection inventory.Connection
		resolver   Resolver
		want       want
	}{
		"config":    {inventory.Connection{Address: "db1"}, Resolver{}, want{"from-config", "db1.example.com:2201", ""}},
		"arguments": {inventory.Connection{Address: "db1", CommonArgs: []string{"-l", "arg", "-p2202", "-i", "/k"}}, Resolver{}, want{"arg", "db1.example.com:2202", "/k"}},
		"flags":     {inventory.Connection{Address: "db1", CommonArgs: []string{"-l", "arg"}}, Resolver{User: "flag", PrivateKey: "~/flag"}, want{"flag", "db1.example.com:2201", m.Home + "/flag"}},
		"inventory": {inventory.Connection{Address: "db1", User: "inv", Port: 2203, PrivateKeyFile: "/inv"}, Resolver{User: "flag", PrivateKey: "/flag"}, want{"inv", "db1.example.com:2203", "/inv"}},
		"nothing":   {inventory.Connection{CommonArgs: []string{"-F", "none"}}, Resolver{}, want{"operator", "web1:22", ""}},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			c.resolver.Machine = m
			got, err := c.resolver.Resolve(c.connection, "web1")
			if err != nil {
				t.Fatal(err)
			}
			if g := (want{got.User, got.Address(), files(got.Keys.Named)}); g != c.want {
				t.Errorf("got %v, want %v", g, c.want)
			}
		})
	}
	got, err := Resolver{Machine: m}.Resolve(inventory.Connection{Address: "db1"}, "x")
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{m.Home + "/.ssh/known one", m.Home + "/.ssh/known2", m.SystemKnownHosts}; !reflect.DeepEqual(got.KnownHosts, want) {
		t.Errorf("known_hosts %q", got.KnownHosts)
	}
	if want := []string{m.Home + "/.ssh/from-config@db1.example.com"}; !reflect.DeepEqual(got.Keys.Configured, want) {
		t.Errorf("identities %q", got.Keys.Configured)
	}
	if got.ConnectTimeout != 7*time.Second {
		t.Errorf("timeout %s", got.ConnectTimeout)
	}
	got, err = Resolver{Machine: m}.Resolve(inventory.Connection{Address: "db1", Timeout: 3 * time.Second}, "x")
	if err != nil || got.ConnectTimeout != 3*time.Second {
		t.Errorf("the inventory's timeout: %+v, %v", got, err)
	}
}

func TestConfigFile(t *testing.T) {
	m := home(t, map[string]string{
		"config": `
Match exec "test -f /tmp/x" # not for us
  User wrong
Match host db1,db2
  HostKeyAlias alias
Include conf.d/*
Host web !web1 w?b*
  User wrong
Host=db1
  Include inside
  StrictHostKeyChecking no
  Ciphers aes128-ctr
  SendEnv LANG
`,
		"conf.d/10": "Match localuser root\n User wrong\nHost db1\n  User included\n",
		"conf.d/20": "Port 2222\n",
		"inside":    "IdentitiesOnly yes\nHost other\n  IdentityFile /wrong\nHost *\n  IdentityFile /right\n",
	})
	var warnings []string
	r := Resolver{Machine: m, Warn: func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }}
	got, err := r.Resolve(inventory.Connection{Address: "db1"}, "db1")
	if err != nil {
		t.Fatal(err)
	}
	if got.User != "included" || got.Port != 2222 || got.KeyName != "alias:22" || !got.Keys.Only || !reflect.DeepEqual(got.Keys.Configured, []string{"/right"}) {
		t.Errorf("got %+v", got)
	}
	text := strings.Join(warnings, "\n")
	for _, part := range []string{"config:2: ignored", "conf.d/10:1: ignored", "StrictHostKeyChecking=no: pgrun always checks"} {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in %q", part, text)
		}
	}
	got, err = r.Resolve(inventory.Connection{Address: "elsewhere"}, "elsewhere")
	if err != nil || got.User != "operator" || got.Keys.Only || got.KeyName != "elsewhere:22" {
		t.Errorf("elsewhere: %+v, %v", got, err)
	}
}

func TestIncludesThatNeverEnd(t *testing.T) {
	m := home(t, map[string]string{"config": "Include config\n"})
	if _, err := (Resolver{Machine: m}).Resolve(inventory.Connection{Address: "x"}, "x"); err == nil || !strings.Contains(err.Error(), "include each other") {
		t.Errorf("got %v", err)
	}
}

func TestJumpsOfTheConfig(t *testing.T) {
	m := home(t, map[string]string{"config": `
Host *
  ProxyJump gate
Host gate
  HostName 192.0.2.1
Host old
  ProxyCommand nc %h %p
`})
	r := Resolver{Machine: m}
	got, err := r.Resolve(inventory.Connection{Address: "10.0.0.1"}, "db1")
	if err != nil || len(got.Via) != 1 || got.Via[0].Address() != "192.0.2.1:22" {
		t.Errorf("%+v, %v", got, err)
	}
	got, err = r.Resolve(inventory.Connection{Address: "10.0.0.1", CommonArgs: []string{"-oProxyJump=none"}}, "db1")
	if err != nil || len(got.Via) != 0 {
		t.Errorf("none: %+v, %v", got, err)
	}
}

func TestUnsupportedOptionsAreNamed(t *testing.T) {
	cases := map[string]struct {
		args []string
		part string // "": fine
	}{
		"common ansible":  {[]string{"-C", "-o", "ControlMaster=auto", "-o", "ControlPersist=60s", "-oServerAliveInterval=5"}, ""},
		"blank":           {[]string{"-o", "ConnectTimeout 5", "-q"}, ""},
		"accept-new":      {[]string{"-o", "StrictHostKeyChecking=accept-new"}, "use --accept-new-host-keys for new hosts"},
		"no checking":     {[]string{"-o", "StrictHostKeyChecking=no"}, "always checks host keys"},
		"null":            {[]string{"-o", "UserKnownHostsFile=/dev/null"}, "always checks host keys"},
		"unknown option":  {[]string{"-o", "Ciphers=aes128-ctr"}, "-o Ciphers: not supported by pgrun"},
		"unknown letter":  {[]string{"-b", "10.0.0.1"}, "-b: not supported by pgrun"},
		"in a group":      {[]string{"-q4"}, "-4: not supported by pgrun"},
		"agent":           {[]string{"-A"}, "never forwards"},
		"agent option":    {[]string{"-o", "ForwardAgent=yes"}, "never forwards"},
		"missing":         {[]string{"-o"}, "the value is missing"},
		"missing key":     {[]string{"-o", "Port"}, "the value is missing"},
		"operand":         {[]string{"somewhere"}, `"somewhere" is not an option`},
		"port":            {[]string{"-p", "70000"}, `"70000" is not a port`},
		"timeout":         {[]string{"-o", "ConnectTimeout=soon"}, "not a number of seconds"},
		"other command":   {[]string{"-o", "ProxyCommand=nc %h %p"}, ""},
		"unforwarded":     {[]string{"-o", "ProxyCommand=ssh -W db1:22 bastion"}, "the option -W %h:%p is missing"},
		"two hosts":       {[]string{"-o", "ProxyCommand=ssh -W %h:%p a b"}, "expected exactly one host"},
		"no check at hop": {[]string{"-o", `ProxyCommand="ssh -o StrictHostKeyChecking=no -W %h:%p a"`}, "always checks host keys"},
		"shell":           {[]string{"-o", "ProxyCommand=ssh -W %h:%p a; reboot"}, "ProxyCommand"},
		"open quote":      {[]string{"-o", "ProxyCommand=nc '%h"}, "a quote is not closed"},
		"token":           {[]string{"-o", "ProxyCommand=nc %x"}, `"%x" is not a valid token`},
		"last percent":    {[]string{"-o", "ProxyCommand=nc %"}, `"%" is not a valid token`},
		"hop by command":  {[]string{"-o", "ProxyCommand=ssh -W %h:%p -oProxyCommand=nc a"}, "move the nested ProxyCommand"},
		"bad hop":         {[]string{"-J", "a,@"}, "[user@]host[:port]"},
	}
	r := Resolver{Machine: home(t, nil)}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			_, err := r.Resolve(inventory.Connection{Address: "10.0.0.1", CommonArgs: c.args}, "db1")
			switch {
			case c.part == "" && err != nil:
				t.Error(err)
			case c.part != "" && (err == nil || !strings.Contains(err.Error(), c.part)):
				t.Errorf("got %v, want %q", err, c.part)
			}
		})
	}
	for _, address := range []string{"-oProxyCommand=x", "a b", "a\nb"} {
		if _, err := r.Resolve(inventory.Connection{Address: address}, "db1"); err == nil {
			t.Errorf("%q was taken", address)
		}
	}
}

func TestHopsAreResolvedWithTheirOptions(t *testing.T) {
	m := home(t, map[string]string{"config": "Host gate\n  User config\n  Port 1\n"})
	r := Resolver{Machine: m, PrivateKey: "/flag", User: "flag"}
	got, err := r.Resolve(inventory.Connection{Address: "x", CommonArgs: []string{"-o",
		`ProxyCommand="ssh -q -W %h:%p -i '/a key' -l alice -J first gate"`}}, "x")
	if err != nil {
		t.Fatal(err)
	}
	var way []string
	for _, hop := range got.Via {
		way = append(way, hop.String())
	}
	if strings.Join(way, " ") != "operator@first:22 alice@gate:1" {
		t.Errorf("way %q", way)
	}
	if named := got.Via[1].Keys.Named; files(named) != "/a key /flag" {
		t.Errorf("keys %q", named)
	}
}

func TestJumpHostsAreLookedUpInTheNamedConfig(t *testing.T) {
	m := home(t, map[string]string{"other": "Host gate\n  HostName 192.0.2.7\nHost 10.*\n  ProxyJump gate\n"})
	got, err := Resolver{Machine: m}.Resolve(
		inventory.Connection{Address: "10.0.0.1", CommonArgs: []string{"-F", "~/.ssh/other"}}, "db1")
	if err != nil || len(got.Via) != 1 || got.Via[0].Address() != "192.0.2.7:22" {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestHostPatterns(t *testing.T) {
	cases := []struct {
		patterns, alias string
		want            bool
	}{
		{"*", "x", true}, {"db?", "db1", true}, {"db?", "db", false}, {"*.example.com", "a.b.example.com", true},
		{"* !db1", "db1", false}, {"!db1", "db2", false}, {"DB1", "db1", true}, {"a*b*c", "aXbXbYc", true},
		{strings.Repeat("*a", 40), strings.Repeat("a", 39) + "b", false},
	}
	for _, c := range cases {
		if got := matchHost(strings.Fields(c.patterns), c.alias); got != c.want {
			t.Errorf("%q on %q: %v", c.patterns, c.alias, got)
		}
	}
}

// Ansible passes the three variables to ssh in this order, and ssh uses the
// first value of each option.
func TestOptionsOfThreeVariables(t *testing.T) {
	r := Resolver{Machine: home(t, nil)}
	got, err := r.Resolve(inventory.Connection{Address: "10.0.0.1",
		Args:       []string{"-J", "gate"},
		CommonArgs: []string{"-J", "other", "-p", "2201"},
		ExtraArgs:  []string{"-p", "2202", "-l", "extra"}}, "db1")
	if err != nil {
		t.Fatal(err)
	}
	if len(got.Via) != 1 || got.Via[0].Alias != "gate" || got.Port != 2201 || got.User != "extra" {
		t.Errorf("%s via %+v", got, got.Via)
	}
}

func files(keys []Key) string {
	var list []string
	for _, key := range keys {
		list = append(list, key.File)
	}
	return strings.Join(list, " ")
}

func TestConfigAsEditorsSaveIt(t *testing.T) {
	const text = "Host lb1\n  HostName 192.0.2.1\nHost db1\n  HostName 192.0.2.2\n"
	resolve := func(saved string) string {
		r := Resolver{Machine: home(t, map[string]string{"config": saved})}
		got, err := r.Resolve(inventory.Connection{Address: "db1"}, "db1")
		if err != nil {
			return err.Error()
		}
		return got.Address()
	}
	forms := inputtest.Forms(text)
	forms["a comment in Latin-1"] = "# caf\xe9\n" + text
	for name, saved := range forms {
		if got := resolve(saved); got != "192.0.2.2:22" {
			t.Errorf("%s: %s", name, got)
		}
	}
	for saved, want := range map[string]string{
		inputtest.UTF16(text, binary.LittleEndian): "config: line 1 has a NUL byte",
		"# joined files\n\ufeff" + text:            "config:2: the keyword has the character U+FEFF",
		strings.Replace(text, " ", "\u00a0", 1):    "config:1: the keyword has the character U+00A0",
	} {
		if got := resolve(saved); !strings.Contains(got, want) {
			t.Errorf("%q: %s, want %s", saved, got, want)
		}
	}
}
