//go:build integration

package reports

import (
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const localInventory = `all:
  vars:
    cluster: {name: shop}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, required: true, members: true}
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    db3: {ansible_host: 10.0.0.13}
  children:
    etcd: {hosts: {db1: {}, db2: {}, db3: {}}}
    postgres:
      hosts: {db1: {}, db2: {}, db3: {}}
      vars:
        patroni:
          superuser_password: !file secrets/superuser
          replication_password: !file secrets/replication
          rewind_password: !file secrets/rewind
          restapi_password: !file secrets/restapi
`

// The lab's own user has sudo without a password. dba needs one, and guest has no sudo.
const addLocalUsers = `useradd --create-home dba; useradd --create-home guest
echo dba:open-sesame | chpasswd
echo 'dba ALL=(ALL) ALL' >/etc/sudoers.d/dba
cat >/opt/lab/tasks.yml <<'END'
- hosts: localhost
  gather_facts: false
  tasks:
    - shell: echo "plain $(id -un) $MINE" >>/tmp/$MINE
    - shell: echo "become $(id -un)" >/tmp/became
      become: true
      when: wants_root is defined
END
for user in ` + lab.User + ` dba guest; do cp -r /opt/lab /home/$user/lab; chown -R $user: /home/$user/lab; done`

// loginShell runs command lines on a host as one user, in that user's copy of the inventory's directory.
type loginShell struct {
	host *lab.Host
	user string
}

func (s loginShell) run(t *testing.T, code int, line string) harness.Result {
	t.Helper()
	script := "cd lab; { " + line + `; } 2>&1; printf "\n%d" $?`
	out := harness.Exec(t, s.host, "runuser", "--login", s.user, "--command", script)
	at := strings.LastIndex(out, "\n") + 1
	t.Logf("%s@%s$ %s\n%s", s.user, s.host.Name, line, harness.Tail(out[:at], 2500))
	if out[at:] != strconv.Itoa(code) {
		t.Errorf("exit code %s, want %d", out[at:], code)
	}
	return harness.Result{Stdout: out[:at]}
}

func wantNoFalseAlarm(t *testing.T, r harness.Result) {
	t.Helper()
	for _, alarm := range []string{
		"no member is running", "healthy", "systemctl restart", "no quorum", "nothing was found", `"state":"no"`, "is down",
	} {
		if strings.Contains(strings.ReplaceAll(r.Output(), `"restore":{"state":"no"`, ""), alarm) {
			t.Errorf("the output has %q", alarm)
		}
	}
}

// TestOnTheHost runs pgrun on a replica of three members, without SSH.
func TestOnTheHost(t *testing.T) {
	c := harness.StartLab(t, lab.Config{Name: "on-the-host", Ready: true, Hosts: []string{"db1", "db2", "db3"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), localInventory))
	c.Site(t).Want(t, 0)
	c.CheckHealthy(t)
	leader, h := c.Leader(t), c.Host("db3")
	if h.Name == leader.Name {
		h = c.Host("db2")
	}
	harness.Exec(t, h, "mkdir", "/opt/lab")
	harness.Must(t, h.Copy(t.Context(), c.Dir, "/opt/lab"))
	harness.Must(t, h.Copy(t.Context(), filepath.Dir(harness.Binary(t)), "/usr/local/bin", "pgrun"))
	harness.Exec(t, h, "sh", "-ec", addLocalUsers)

	t.Run("NOPASSWD", func(t *testing.T) { testWithSudo(t, loginShell{h, lab.User}, leader.Name) })
	t.Run("Password", func(t *testing.T) {
		dba := loginShell{h, "dba"}
		dba.run(t, 6, "pgrun status --local").WantMentions(t, "shop: unknown", "needs root", "add -K")
		dba.run(t, 6, "echo wrong | pgrun status --local -K").WantMentions(t, "shop: unknown", "incorrect password")
		dba.run(t, 0, "echo open-sesame | pgrun status --local -K").WantMentions(t, "shop: healthy")
	})
	t.Run("NoSudo", func(t *testing.T) { testWithoutSudo(t, loginShell{h, "guest"}) })
	t.Run("LostKey", func(t *testing.T) {
		harness.Exec(t, h, "mv", "/etc/ssl/pgrun/pgrun.key", "/root")
		defer harness.Exec(t, h, "mv", "/root/pgrun.key", "/etc/ssl/pgrun")
		r := loginShell{h, lab.User}.run(t, 6, "pgrun status --local -v")
		r.WantMentions(t, "can write unknown", "pgrun.key is missing")
		wantNoFalseAlarm(t, harness.Result{Stdout: strings.ReplaceAll(r.Stdout, "unhealthy", "")})
	})
	t.Run("CutOff", func(t *testing.T) { testCutOffMember(t, c, loginShell{h, lab.User}) })
}

func testWithSudo(t *testing.T, admin loginShell, leader string) {
	name := admin.host.Name
	for _, line := range []string{
		"pgrun status --local", "sudo pgrun status --local --as " + name,
		"pgrun status -e ansible_connection=local -l " + name,
		`script --quiet --return --command 'NO_COLOR=1 pgrun status --local' /dev/null`,
	} {
		admin.run(t, 0, line).WantMentions(t, "shop: healthy", "can write yes: on "+leader, leader+" is the leader")
	}
	admin.run(t, 0, "pgrun logs --local --service patroni").WantMentions(t, name, "patroni")
	admin.run(t, 0, "pgrun history --local").WantMentions(t, "site.yml by", "were not asked for")
	if r := admin.run(t, 6, "pgrun audit --local"); strings.Contains(r.Output(), "ermission denied") {
		t.Error("the audit could not read everything")
	}
	admin.run(t, 0, "pgrun site.yml --local --check")
	harness.Exec(t, admin.host, "rm", "/etc/ssl/pgrun/pgrun.key")
	const advice = "pgrun site.yml --local"
	admin.run(t, 6, "pgrun status --local").WantMentions(t, "`"+advice+"`")
	admin.run(t, 0, advice)
	harness.Exec(t, admin.host, "test", "-s", "/etc/ssl/pgrun/pgrun.key")

	admin.run(t, 0, "MINE=admin pgrun tasks.yml -e wants_root=1")
	if got := harness.Exec(t, admin.host, "cat", "/tmp/admin", "/tmp/became"); got != "plain admin admin\nbecome root" {
		t.Errorf("the tasks wrote %q", got)
	}
	admin.run(t, 0, "pgrun exec "+name+" -c local -b -a id").WantMentions(t, "uid=0(root)")
}

func testWithoutSudo(t *testing.T, guest loginShell) {
	for line, code := range map[string]int{
		"status": 6, "status --output json": 6, "audit": 6, "logs": 2, "history": 2, "site.yml": 2, "site.yml --check": 2,
	} {
		wantNoFalseAlarm(t, guest.run(t, code, "pgrun "+line+" --local").WantMentions(t, "needs root"))
	}
	// With this variable the worker runs as the user, and meets the missing permissions itself.
	for line, code := range map[string]int{
		"status -v": 6, "status --output json": 6, "logs": 2, "history": 2, "site.yml --check": 2,
	} {
		r := guest.run(t, code, "pgrun "+line+" --local -e ansible_become=false")
		wantNoFalseAlarm(t, r.WantMentions(t, "permission denied"))
	}
	if r := guest.run(t, 0, "MINE=guest pgrun tasks.yml"); strings.Contains(r.Output(), "sudo") {
		t.Error("tasks without become have called sudo")
	}
	guest.run(t, 2, "MINE=guest pgrun tasks.yml -e wants_root=1").WantMentions(t, "needs root", "cannot become root")
	if got := harness.Exec(t, guest.host, "cat", "/tmp/guest"); got != "plain guest guest\nplain guest guest" {
		t.Errorf("the tasks wrote %q", got)
	}
}

// testCutOffMember asks a member that sees nobody, while the others accept writes.
func testCutOffMember(t *testing.T, c *harness.Cluster, admin loginShell) {
	for _, other := range c.Databases() {
		if other.Name != admin.host.Name {
			harness.Exec(t, admin.host, "ip", "route", "add", "unreachable", other.Address.String())
		}
	}
	for range 3 { // the member notices by degrees
		r := admin.run(t, 6, "pgrun status --local -v").WantMentions(t, "can write unknown", "can fail over unknown")
		if strings.Contains(r.Output(), "is down") {
			t.Error("a host that was not asked is called down")
		}
		time.Sleep(10 * time.Second)
	}
}
