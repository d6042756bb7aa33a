//go:build integration || bench

package twins

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// Lab has two identical pairs of hosts, one pair for Ansible and one for pgrun. Each inventory names its hosts one and
// two. Both programs run on a fifth host, with the same playbook directory and the same ansible.cfg.
type Lab struct {
	*harness.Cluster
	control *lab.Host
}

const (
	ByAnsible = "ansible"
	ByPgrun   = "pgrun"
)

const twinSettings = `[defaults]
remote_user = admin
private_key_file = /srv/key
vault_password_file = /srv/vault-password
interpreter_python = /usr/bin/python3
pipelining = true
`

// twinFiles creates the archive, symlinks and encrypted files, so that the repository contains only plain text.
const twinFiles = `cd /srv; chown -R root: .; chmod -R go-w .; chmod 600 key
install -D known_hosts /root/.ssh/known_hosts
echo 'correct horse' > vault-password
tar -czf files/files/conf.tar.gz -C files/files --mtime=2020-01-01 conf
ln -s ../../templates ../../site.yml ../dangling modules/files/linked
ansible-vault encrypt plays/group_vars/all/vault.yml plays/files/key.pem
ansible-vault encrypt_string --name inline_secret 'an inline secret' > plays/group_vars/all/inline.yml`

func Start(t *testing.T, name string) Lab {
	t.Helper()
	c := harness.StartLab(t, lab.Config{
		Name: name, Extras: lab.Extras{Stage: "twin"},
		Hosts: []string{"control", "ansible-one", "ansible-two", "pgrun-one", "pgrun-two"},
	})
	w := Lab{c, c.Host("control")}
	for _, copied := range [][]string{
		{harness.Testdata(t, "ansible"), "/srv"}, {c.Dir, "/srv", "key", "known_hosts"}, {harness.RepoPath(t, "bin"),
			"/usr/local/bin", "pgrun"},
	} {
		if err := w.control.Copy(t.Context(), copied[0], copied[1], copied[2:]...); err != nil {
			t.Fatal(err)
		}
	}
	w.WriteFile(t, "ansible.cfg", twinSettings)
	for _, by := range []string{ByAnsible, ByPgrun} {
		w.WriteFile(t, by+".ini", fmt.Sprintf("[first]\none ansible_host=%s rank=1\n[second]\ntwo ansible_host=%s rank=2\n"+
			"[both:children]\nfirst\nsecond\n[both:vars]\nteam=payments\n",
			c.Host(by+"-one").Address, c.Host(by+"-two").Address))
	}
	harness.Exec(t, w.control, "env", "LC_ALL=C.UTF-8", "sh", "-ec", twinFiles)
	return w
}

// WriteFile writes a file below the directory of the playbooks.
func (w Lab) WriteFile(t *testing.T, name, text string) {
	t.Helper()
	if _, err := w.control.Feed(t.Context(), strings.NewReader(text), "cp", "/dev/stdin", "/srv/"+name); err != nil {
		t.Fatal(err)
	}
}

// Outcome is the result of running a playbook.
type Outcome struct {
	Code    string
	Changed []string // "host: task", sorted by host and then in task order
	Output  string
	Took    time.Duration
}

// Play runs a playbook with one of the programs.
func (w Lab) Play(t *testing.T, by string, args ...string) Outcome {
	t.Helper()
	argv := []string{"pgrun", "--output", "json", "--diff"}
	if by == ByAnsible {
		argv = []string{"env", "ANSIBLE_STDOUT_CALLBACK=ansible.posix.json", "ansible-playbook"}
	}
	// Measure the time on the host, to exclude docker's overhead.
	const script = `cd /srv; export LC_ALL=C.UTF-8; begun=$(date +%s%N); "$@" >/tmp/out 2>/tmp/err </dev/null
		echo $? $(($(date +%s%N) - begun))ns; cat /tmp/out`
	out := harness.Exec(t, w.control, slices.Concat([]string{"sh", "-c", script, "-"}, argv, []string{"-i", by + ".ini"},
		args)...)
	head, out, _ := strings.Cut(out, "\n")
	code, took, _ := strings.Cut(head, " ")
	p := Outcome{Code: code, Output: out + harness.Exec(t, w.control, "cat", "/tmp/err")}
	p.Took, _ = time.ParseDuration(took)
	if p.Changed = changedByPgrun(out); by == ByAnsible {
		p.Changed = changedByAnsible(t, out)
	}
	slices.SortStableFunc(p.Changed, func(a, b string) int { return strings.Compare(a[:3], b[:3]) })
	return p
}

func changedByPgrun(out string) (changed []string) {
	for line := range strings.Lines(out) {
		var e harness.Event
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			continue
		}
		if e.Event == "step" && e.State == "changed" {
			changed = append(changed, e.Host+": "+strings.TrimPrefix(e.Role+" : ", " : ")+e.Step)
		}
	}
	return changed
}

func changedByAnsible(t *testing.T, out string) (changed []string) {
	t.Helper()
	var report struct {
		Plays []struct {
			Tasks []struct {
				Task  struct{ Name string }
				Hosts map[string]struct{ Changed, Failed, Skipped bool }
			}
		}
		Stats map[string]struct{ Changed int }
	}
	out = out[max(0, strings.Index(out, "{")):] // pause prints a line first
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		t.Errorf("%v: %s", err, harness.Tail(out, 2000))
	}
	for _, play := range report.Plays {
		for _, task := range play.Tasks {
			for host, result := range task.Hosts {
				// In these playbooks, a failed task changes something only if its name contains "ignored".
				if result.Changed && !result.Skipped && (!result.Failed || strings.Contains(task.Task.Name, "ignored")) {
					changed = append(changed, host+": "+task.Task.Name)
				}
			}
		}
	}
	counted := 0
	for _, stats := range report.Stats {
		counted += stats.Changed
	}
	if counted != len(changed) {
		t.Errorf("Ansible counts %d changes, but lists %d", counted, len(changed))
	}
	return changed
}
