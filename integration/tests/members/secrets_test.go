//go:build integration

package members

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
	"github.com/pgrun/pgrun/integration/manual"
)

// TestNewSecrets follows both procedures of docs/secrets.md while a client writes.
func TestNewSecrets(t *testing.T) {
	t.Parallel()
	d := buildWithSecrets(t, "secrets", "backup2")
	old := map[string]string{}
	for name := range strings.FieldsSeq("superuser replication rewind restapi statistics pooler backups app") {
		secret, err := d.Secret(name)
		harness.Must(t, err)
		old[name] = secret
	}
	servers := d.PostmasterStartTimes(t)
	w := harness.WriteTo(t, d.Endpoint(t, 6432), "first_role")

	harness.RunCommand(t, d.Dir, "rm", "-r", "secrets", "ca.crt")
	d.followSection(t, "secrets.md", "secrets/ is lost")
	harness.WriteFile(t, filepath.Join(d.Dir, "secrets", "app"), old["app"])
	d.Site(t).Want(t, 4).WantMentions(t, "If the key is lost", "rotate-ca.yml")
	d.replaceCA(t) // its last run changes nothing, so the recovered passwords are right

	d.removeColleague(t)
	d.replaceCA(t)
	d.followSection(t, "secrets.md", "4. Passwords")
	reconnectPoolers(t, d.Cluster, w)
	d.reconnectReplicas(t)
	w = d.changeLoginRole(t, w)
	out := d.followSection(t, "secrets.md", "5. The backups")
	for _, host := range []string{"backup1", "backup2"} {
		if !regexp.MustCompile(host + ` +the backup .* is good`).MatchString(out) {
			t.Errorf("no backup on %s has passed its restore test:\n%s", host, out)
		}
	}
	finishWithoutErrors(t, w)
	d.wantPasswordsGone(t, old)
	d.Site(t).WantUnchanged(t, len(d.Hosts)-1)
	d.CheckHealthy(t)
	if now := d.PostmasterStartTimes(t); fmt.Sprint(now) != fmt.Sprint(servers) {
		t.Errorf("PostgreSQL ran since %v, and now since %v", servers, now)
	}
}

// buildWithSecrets builds a cluster for an operator whose ssh knows the lab's hosts by name.
func buildWithSecrets(t *testing.T, name string, spares ...string) *manualUser {
	t.Helper()
	text := string(harness.ReadFile(t, harness.Testdata(t, "secrets.yml")))
	c := harness.StartLab(t, lab.Config{Name: name, Ready: true, Hosts: append(lab.HostsOf(text), spares...)})
	d := &manualUser{Cluster: c, binDir: t.TempDir()}
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(text)))
	harness.Must(t, os.Symlink(harness.Binary(t), filepath.Join(d.binDir, "pgrun")))
	config := "User admin\nBatchMode yes\nIdentitiesOnly yes\nIdentityAgent none\nUserKnownHostsFile " + c.Dir +
		"/known_hosts\n"
	for _, h := range c.Hosts {
		config += fmt.Sprintf("Host %s\nHostName %s\n", h.Name, h.Address)
	}
	harness.WriteFile(t, filepath.Join(c.Dir, "ssh_config"), config)
	ssh, err := exec.LookPath("ssh")
	harness.Must(t, err)
	wrapper := "#!/bin/sh\nexec " + ssh + ` -F ssh_config -i "${LAB_KEY:-key}" "$@"` + "\n"
	harness.Must(t, os.WriteFile(filepath.Join(d.binDir, "ssh"), []byte(wrapper), 0o700))
	c.Site(t).Want(t, 0)
	c.AwaitMembers(t, time.Minute)
	return d
}

// followSection applies the diffs and runs the commands below a heading of the manual. It returns their output.
func (d *manualUser) followSection(t *testing.T, page, heading string) (out string) {
	t.Helper()
	_, text, found := strings.Cut(string(harness.ReadFile(t, harness.RepoPath(t, "docs", page))), "# "+heading+"\n")
	if !found {
		t.Fatalf("%s has no section %q", page, heading)
	}
	text, _, _ = strings.Cut(text, "\n##")
	for _, block := range manual.Blocks(text) {
		if block.IsDiff {
			d.applyDiff(t, block.Text)
		} else {
			out += d.runConsole(t, block.Text)
		}
	}
	return out
}

// replaceCA follows the manual, and checks that no host keeps a private key and that etcd rejects an old one.
func (d *manualUser) replaceCA(t *testing.T) {
	t.Helper()
	listKeys := func() (sums string) {
		for _, h := range d.Hosts {
			sums += harness.Exec(t, h, "sh", "-c", `find /etc/ssl -path '*/pgrun/*.key' -exec sha256sum {} +`) + "\n"
		}
		return sums
	}
	db := d.Databases()[0]
	before, former := listKeys(), clientTLSConfig(t, d.Cluster, db, "pgrun")
	d.followSection(t, "certificates.md", "Replace the CA")
	after := listKeys()
	for line := range strings.Lines(before) {
		if sum, file, found := strings.Cut(line, " "); found && strings.Contains(after, sum) {
			t.Errorf("a host has kept %s", file)
		}
	}
	for config, isAccepted := range map[*tls.Config]bool{former: false, clientTLSConfig(t, d.Cluster, db, "pgrun"): true} {
		if code := requestCode(t, config, fmt.Sprintf("https://%s:2379/health", db.Address)); code > 0 != isAccepted {
			t.Errorf("etcd responds with %d; the key is new: %t", code, isAccepted)
		}
	}
}

// requestCode returns the status of an HTTP response, or 0 if there is none.
func requestCode(t *testing.T, config *tls.Config, url string) int {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	harness.Must(t, err)
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: config}
	client := http.Client{Timeout: time.Minute, Transport: transport}
	response, err := client.Do(request)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	return response.StatusCode
}

func (d *manualUser) removeColleague(t *testing.T) {
	t.Helper()
	d.runConsole(t, `$ ssh-keygen -q -t ed25519 -N '' -C alice -f alice
$ pgrun exec all -m authorized_key -a "user=admin key='$(cat alice.pub)'"
$ LAB_KEY=alice ssh db1 true`)
	d.followSection(t, "secrets.md", "1. Access")
	d.runConsole(t, "$ ! LAB_KEY=alice ssh db1 true\n...Permission denied...")
}

// reconnectReplicas has each replica log in again. Only then does Patroni write the new password to its passfile.
func (d *manualUser) reconnectReplicas(t *testing.T) {
	t.Helper()
	leader := d.Leader(t)
	for pid := range strings.FieldsSeq(harness.SQL(t, leader, "select pid from pg_stat_replication")) {
		harness.SQL(t, leader, "select pg_terminate_backend("+pid+")")
		harness.Eventually(t, time.Minute, func(context.Context) error {
			query := "select count(*) from pg_stat_replication where sync_state = 'quorum' and pid <> " + pid
			if n := harness.SQL(t, leader, query); n != "2" {
				return fmt.Errorf("%s replicas confirm commits", n)
			}
			return nil
		})
	}
}

// changeLoginRole moves the application to a second role, and returns its new writer. The next site.yml gives the first
// role a new password.
func (d *manualUser) changeLoginRole(t *testing.T, first *harness.Traffic) *harness.Traffic {
	t.Helper()
	e := d.AppEndpoint(6432, rand.Text())
	e.User = "app_b"
	harness.WriteFile(t, filepath.Join(d.Dir, "secrets", e.User), e.Password)
	d.RewriteInventory(t, "secrets/app}", "secrets/app}\n"+
		"            - {name: app_b, password: !file secrets/app_b, member_of: [app], settings: {role: app}}")
	d.Site(t).Want(t, 0)
	second := harness.WriteTo(t, e, "second_role")
	finishWithoutErrors(t, first)
	harness.WriteFile(t, filepath.Join(d.Dir, "secrets", "app"), rand.Text())
	return second
}

func finishWithoutErrors(t *testing.T, w *harness.Traffic) {
	t.Helper()
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "secrets are replaced", 5*time.Second)
	if w.Ledger.Errors > 0 {
		t.Errorf("%d errors, the last %v", w.Ledger.Errors, w.Ledger.Last)
	}
}

// wantPasswordsGone tries the old passwords, and looks for them in the files of the hosts that remain.
func (d *manualUser) wantPasswordsGone(t *testing.T, old map[string]string) {
	t.Helper()
	leader := d.Leader(t)
	for name, login := range map[string]string{
		"app": "user=app", "rewind": "user=rewind_user", "replication": "user=replicator replication=true",
	} {
		_, err := leader.Exec(t.Context(), "env", "PGPASSWORD="+old[name], "psql", "-Xc", "SHOW port",
			fmt.Sprintf("host=%s dbname=postgres %s", leader.Address, login))
		if !strings.Contains(fmt.Sprint(err), "password authentication failed") {
			t.Errorf("the old password %s: %v", name, err)
		}
	}
	statistics := fmt.Sprintf("https://pgrun:%s@%s:7000/", old["statistics"], d.Entry())
	if code := requestCode(t, clientTLSConfig(t, d.Cluster, leader, ""), statistics); code != 401 {
		t.Errorf("HAProxy responds to the old password with %d", code)
	}
	search := "grep -rlsF"
	for _, password := range old {
		search += " -e " + password
	}
	for _, h := range append(d.Databases(), d.Host("lb1"), d.Host("backup2")) {
		found := harness.Exec(t, h, "sh", "-c", search+" /etc /run /var/lib/pgrun /var/lib/postgresql || true")
		if found != "" {
			t.Errorf("%s has old passwords in %s", h.Name, found)
		}
	}
}
