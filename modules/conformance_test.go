package modules_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/host/readonly"
	"github.com/pgrun/pgrun/internal/run/moduletest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// conformanceCase is a module together with the initial state of the machine.
type conformanceCase struct {
	name    string
	module  modules.Module
	arrange func(h *fake.Host) // nil: a bare machine
}

func TestConformance(t *testing.T) {
	for _, k := range allCases() {
		t.Run(k.name, func(t *testing.T) {
			h := fake.New()
			if k.arrange != nil {
				k.arrange(h)
			}
			h.ClearLog()
			moduletest.Conform(t, h, k.module, h.Log)
		})
	}
}

func allCases() []conformanceCase {
	return slices.Concat(fileCases(), lineCases(), blockCases(), systemCases())
}

func fileCases() []conformanceCase {
	put := func(content string) func(*fake.Host) { return func(h *fake.Host) { h.Put("/etc/x.conf", content) } }
	owned := modules.Attributes{Owner: "root", Group: "adm", Mode: 0o640}
	return []conformanceCase{
		{"file", modules.File{Path: "/etc/x.conf", Content: "a\n", Attributes: owned}, nil},
		{"file with other content", modules.File{Path: "/etc/x.conf", Content: "a\n"}, put("b\n")},
		{"file with other attributes", modules.File{Path: "/etc/x.conf", Content: "a\n", Attributes: owned}, put("a\n")},
		{"file absent", modules.File{Path: "/etc/x.conf", Absent: true}, put("a\n")},
		{"file once", modules.File{Path: "/etc/x.conf", Content: "a\n", Once: true}, nil},
		{"link", modules.Symlink{Path: "/etc/x", Target: "y"}, nil},
		{"link that leads elsewhere", modules.Symlink{Path: "/etc/x", Target: "y"},
			func(h *fake.Host) { h.PutLink("/etc/x", "z") }},
		{"template", modules.Template{Path: "/etc/x.conf", Text: "{{ .name }}\n", Data: map[string]any{"name": "n"}}, nil},
		{"directory", modules.Directory{Path: "/etc/x/y", Attributes: modules.Attributes{Owner: "postgres", Mode: 0o700}}, nil},
		{"directory with other mode", modules.Directory{Path: "/etc/x", Attributes: modules.Attributes{Mode: 0o2750}},
			func(h *fake.Host) { h.PutDir("/etc/x", modules.Attributes{}) }},
		{"run", modules.Run{
			Command: modules.Command{Argv: []string{"touch", "/etc/x"}},
			Needed: func(ctx context.Context, r modules.Reader) (string, error) {
				if _, err := r.Lstat(ctx, "/etc/x"); err != nil {
					return "no /etc/x", nil
				}
				return "", nil
			},
		}, func(h *fake.Host) {
			h.Answer(func(modules.Command) (string, error) { h.Put("/etc/x", ""); return "", nil }, "touch")
		}},
		{"func", modules.Func{Name: "f", Find: modules.File{Path: "/etc/x.conf"}.Check}, nil},
	}
}

func TestFileRefusesNonRegularFiles(t *testing.T) {
	for name, arrange := range map[string]func(*fake.Host){
		"symbolic link":      func(h *fake.Host) { h.PutLink("/etc/x", "/etc/shadow") },
		"not a regular file": func(h *fake.Host) { h.PutDir("/etc/x", modules.Attributes{}) },
	} {
		h := fake.New()
		arrange(h)
		_, err := modules.File{Path: "/etc/x", Content: "a"}.Check(context.Background(), h)
		var hint *advice.Problem
		if err == nil || !strings.Contains(err.Error(), name) || !errors.As(err, &hint) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestFileOnceKeepsExistingFile(t *testing.T) {
	h := fake.New()
	h.Put("/etc/x", "the operator's\n")
	if c := moduletest.Check(t, h, modules.File{Path: "/etc/x", Content: "a\n", Once: true}); c != nil {
		t.Errorf("it would change: %s", c.Summary)
	}
}

func TestSymlinkReplacesNoFile(t *testing.T) {
	h := fake.New()
	h.Put("/etc/x", "")
	_, err := modules.Symlink{Path: "/etc/x", Target: "y"}.Check(t.Context(), h)
	if err == nil {
		t.Fatal("a file would be replaced")
	}
	if !strings.Contains(err.Error(), "is not a symbolic link") {
		t.Error(err)
	}
}

func TestFileReportsBeforeAndAfter(t *testing.T) {
	h := fake.New()
	h.Put("/etc/x", "old\n")
	c := moduletest.Check(t, h, modules.File{Path: "/etc/x", Content: "new\n", Attributes: modules.Attributes{Mode: 0o600}})
	if string(c.Before) != "old\n" || string(c.After) != "new\n" || c.Summary != "content differs, mode is 0644, not 0600" {
		t.Errorf("%s: %q, %q", c.Summary, c.Before, c.After)
	}
}

func TestRender(t *testing.T) {
	secret := config.NewSecret("s3cret")
	for _, c := range []struct{ text, want, fails string }{
		{text: `{{ reveal .secret }}`, want: "s3cret"},
		{text: `{{ .secret }}`, fails: "line 1 of the result contains ***"},
		{text: `{{ .nothing }}`, fails: "nothing"},
		{text: "a\n{{ .null }}", fails: "line 2 of the result contains <no value>"},
		{text: `{{ index .table "nothing" }}`, fails: "<no value>"},
		{text: `{{ .null | default "x" }}`, want: "x"},
		{text: `{{ reveal .unset }}`, fails: "not set"},
		{text: `{{ keys .table | join "," }}`, want: "a,b,c"},
		{text: `{{ values .table | join "," }}`, want: "1,2,3"},
		{text: `{{ env "HOME" }}`, fails: `"env" not defined`},
		{text: `{{ now }}`, fails: `"now" not defined`},
		{text: `{{ genPrivateKey "rsa" }}`, fails: "not defined"},
		{text: `{{ "{{ .secret }}" }}`, want: "{{ .secret }}"},
	} {
		got, err := modules.Render("x.conf", c.text, map[string]any{
			"secret": secret, "unset": config.Secret{}, "null": nil, "table": map[string]any{"c": 3, "a": 1, "b": 2},
		})
		if c.fails != "" {
			if err == nil || !strings.Contains(err.Error(), c.fails) {
				t.Errorf("%s: error %v, want one with %q", c.text, err, c.fails)
			}
		} else if err != nil || got != c.want {
			t.Errorf("%s: %q, %v", c.text, got, err)
		}
	}
}

func TestUntil(t *testing.T) {
	asked := 0
	met := func(context.Context, modules.Reader) (string, error) {
		asked++
		switch asked {
		case 1:
			return "no leader", nil
		case 2:
			return "", errors.New("connection refused")
		}
		return "", nil
	}
	h := fake.New()
	c := moduletest.Check(t, h, modules.Until{Name: "a leader", Met: met, Deadline: time.Minute, Every: time.Millisecond})
	if c == nil || !c.Waits || c.Summary != "no leader" {
		t.Fatalf("%+v", c)
	}
	if err := c.Apply(context.Background(), h); err != nil || asked != 3 {
		t.Errorf("asked %d times: %v", asked, err)
	}

	never := func(context.Context, modules.Reader) (string, error) { return "no quorum", nil }
	c = moduletest.Check(t, h, modules.Until{Name: "quorum", Met: never, Deadline: 5 * time.Millisecond, Every: time.Millisecond})
	if err := c.Apply(context.Background(), h); err == nil || err.Error() != "timed out after 5ms: no quorum" {
		t.Error(err)
	}
}

func TestReadOnly(t *testing.T) {
	for line, allowed := range map[string]bool{
		"apt-cache policy x": true, "apt-cache gencaches": false, "apt-get install -y x": false, "systemctl restart etcd": false,
		"/usr/lib/postgresql/17/bin/postgres --describe-config": true, "postgres -C port -D /x": true,
		"postgres -D /x": false, "postgres --single -C port": false, "postgres": false, "psql -c drop": false,
		"psql -X -q -w --csv -h /run/pgbouncer -p 6432 -d pgbouncer -c PAUSE": false, "psql -X -q -w --csv -h /run/pgbouncer-process-2 -p 6432 -d pgbouncer -c PAUSE": false,
		"haproxy -v": true, "haproxy -f /x": false, "head -c 10 /x": true, "tail -c 10 /x": true, "tail -f /x": false,
		"journalctl -u etcd": true, "journalctl --vacuum-size=1": false, "journalctl -f": false,
		"ip -json address": true, "ip -json neigh show to 10.0.0.1": true, "ip -json neigh flush to 10.0.0.1": false, "ip address add 10.0.0.1 dev eth0": false,
		"nft --stateless --numeric-protocol list table inet pgrun": true, "nft --stateless --numeric-protocol list table inet pgrun;flush": false, "nft --stateless --numeric-protocol list table inet pgrun ; flush ruleset": false, "nft flush ruleset": false,
		"sshd -T": true, "sshd -D": false, "sshd": false,
		"timedatectl show": true, "timedatectl set-ntp true": false, "sh -c true": false, "rm -rf /": false, "": false,
	} {
		err := readonly.CheckCommand(modules.Command{Argv: strings.Fields(line)})
		if (err == nil) != allowed {
			t.Errorf("%s: %v", line, err)
		}
	}
}
