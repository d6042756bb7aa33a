package selfcheck_test

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner/control"
	"github.com/pgrun/pgrun/runner/ssh"
	"github.com/pgrun/pgrun/runner/worker"
)

// The inventories in playbooks/examples are valid for all built-in playbooks.
func TestExamples(t *testing.T) {
	examples, err := filepath.Glob("playbooks/examples/*.yml")
	if err != nil || len(examples) == 0 {
		t.Fatalf("there are no examples: %v", err)
	}
	for _, example := range examples {
		text, err := os.ReadFile(example)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range playbooks.BuiltIns() {
			if !appliesTo(text, name) {
				continue
			}
			t.Run(filepath.Base(example)+" "+name, func(t *testing.T) { prepareRuns(t, text, name) })
		}
	}
}

// appliesTo reports whether a built-in playbook is applicable to an inventory.
func appliesTo(text []byte, playbook string) bool {
	if playbook == "reconnect.yml" {
		return strings.Contains(string(text), "poolers:")
	}
	if playbook == "clone.yml" { // no example has two independent clusters
		return false
	}
	if strings.HasPrefix(playbook, "backup") || strings.HasPrefix(playbook, "restore") {
		return bytes.Contains(text, []byte("\n    backup:"))
	}
	return !strings.HasPrefix(playbook, "region-") || hasStandby(text)
}

// The inventory in the README is valid too.
func TestReadme(t *testing.T) {
	text, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), "\n```yaml\nall:\n")
	example, _, found := strings.Cut(rest, "\n```\n")
	if !found {
		t.Fatal("the README has no inventory")
	}
	// This secret does not exist where the tests run.
	example = strings.ReplaceAll(example, "!command [pass, show, haproxy]", "!command [echo, a secret]")
	t.Setenv("APP_PASSWORD", "a secret")
	prepareRuns(t, []byte("all:\n"+example), "site.yml")
}

// prepareRuns performs every part of a run that needs no host.
func prepareRuns(t *testing.T, text []byte, path string) {
	t.Helper()
	playbook := filepath.Base(path)
	self := worker.Hook(roles.Registry())
	problems := &config.Problems{}
	var extra []string
	var limit string
	both := playbook == "site.yml" || playbook == "remove-node.yml" || strings.HasPrefix(playbook, "region-")
	if hasStandby(text) && !both {
		limit = clusterOf(text)
	}
	switch playbook {
	case "region-switchover.yml", "region-failover.yml":
		extra = []string{"to=milan"}
	case "reinit.yml", "remove-node.yml": // these require a target host
		extra = []string{"host=db2"}
	case "bundle.yml":
		extra = []string{"to=" + t.TempDir()}
	case "drill.yml":
		extra = []string{"kill=leader", "consent=" + clusterOf(text)}
	case "rotate-ca.yml":
		text = bytes.Replace(text, []byte("secrets/ca.key"),
			[]byte("secrets/ca.key, next_certificate: !file next.crt, next_key: !file secrets/next.key"), 1)
	}
	hosts := inventory.Load([]string{withSecrets(t, text)}, extra, problems)
	_, err := control.Prepare(t.Context(), control.Options{
		Self: self, Registry: roles.Registry(), Inventory: hosts, Problems: problems, Limit: limit,
		Playbook:  playbooks.Load(path, hosts.Files, problems),
		Transport: control.Remote{Self: self, Dialer: ssh.NewDialer(ssh.Options{})},
	})
	if err != nil {
		t.Error(err)
	}
}

func hasStandby(text []byte) bool { return bytes.Contains(text, []byte("standby_of:")) }

var clusterNamePattern = regexp.MustCompile(`(?m)^ {6}(?:  cluster: \{)?name: (\w+)\}?$`)

// clusterOf is the name of an example's first cluster.
func clusterOf(text []byte) string { return string(clusterNamePattern.FindSubmatch(text)[1]) }

// withSecrets writes an inventory together with the secret files that it refers to.
func withSecrets(t *testing.T, text []byte) string {
	t.Helper()
	dir := t.TempDir()
	copied := filepath.Join(dir, "inventory.yml")
	files := map[string][]byte{copied: text}
	for _, name := range []string{"superuser", "replication", "rewind", "restapi", "app", "statistics", "pooler",
		"pacemaker", "backups", "monitor"} {
		files[filepath.Join(dir, "secrets", name)] = []byte("secret of " + name + "\n")
	}
	for _, name := range []string{"ca", "next", "paris/ca", "milan/ca"} {
		certificate, key, err := pki.NewAuthority(name)
		if err != nil {
			t.Fatal(err)
		}
		side, base := filepath.Split(name)
		files[filepath.Join(dir, name+".crt")] = certificate
		files[filepath.Join(dir, side, "secrets", base+".key")] = key
	}
	for path, content := range files {
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return copied
}
