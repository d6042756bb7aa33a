package system

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/userdb"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// runTask runs a task, written as "module: {parameters}", as root.
func runTask(t *testing.T, h modules.Host, task string, check bool, env ...string) (module.Outcome, error) {
	t.Helper()
	name, args, _ := strings.Cut(task, ": ")
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(args), &document); err != nil {
		t.Fatal(err)
	}
	at := slices.IndexFunc(Specs(), func(s module.Spec) bool { return slices.Contains(s.Names, name) })
	m, err := Specs()[at].Decode(value.Typed(document.Content[0], nil), nil)
	if err != nil {
		return nil, err
	}
	return m.Run(t.Context(), &module.Call{
		Host: h, User: userdb.Account{Name: "root", Home: "/root"}, Check: check, Env: env,
		Warn: func(string) {}, Hide: func(...string) {},
	})
}

// checkAndRun runs a task in check mode and then for real, and returns the result as JSON. The log covers the real run.
func checkAndRun(t *testing.T, h *fake.Host, task string, changed bool) string {
	t.Helper()
	var result []byte
	for _, check := range []bool{true, false} {
		h.ClearLog()
		outcome, err := runTask(t, h, task, check)
		if err != nil {
			t.Fatalf("%s, check %t: %v", task, check, err)
		}
		if outcome.Common().Changed != changed {
			t.Fatalf("%s, check %t: changed is not %t\n%s", task, check, changed, h.Log())
		}
		for line := range strings.Lines(h.Log()) {
			reads := strings.Contains(line, "--simulate") || strings.HasSuffix(line, " -l\n") ||
				strings.Contains(line, "pkgnames") || strings.Contains(line, "dpkg-deb") || line[0] == ' ' ||
				line == "exec locale -a\n" || strings.Contains(line, "debconf-") && !strings.Contains(line, "-set-")
			if check && !reads {
				t.Fatalf("%s: check mode did %s", task, line)
			}
		}
		if result, err = json.Marshal(outcome); err != nil {
			t.Fatal(err)
		}
	}
	return string(result)
}

// assertUnchanged asserts that a task changes nothing and starts no program.
func assertUnchanged(t *testing.T, h *fake.Host, task string) string {
	t.Helper()
	result := checkAndRun(t, h, task, false)
	if h.Log() != "" {
		t.Errorf("%s: with nothing to do it did\n%s", task, h.Log())
	}
	return result
}

func assertContains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is not in\n%s", part, text)
		}
	}
}

func TestInvalidParameters(t *testing.T) {
	for task, want := range map[string]string{
		"apt: {name: jq, upgrade: dist}":                        "are mutually exclusive",
		"apt: {name: -oDebug}":                                  "is not a package",
		"apt: {name: '*', state: absent}":                       "must be the only name",
		"apt: {name: nosuch}":                                   "No package matching 'nosuch' is available",
		"apt: {deb: /a.deb, state: absent}":                     `only with state "present"`,
		"package: {name: jq, use: dnf}":                         "must be one of",
		"debconf: {name: p, question: q}":                       "all or none",
		"debconf: {name: --listowners}":                         "must be one package",
		"deb822_repository: {name: a, types: rpm}":              "deb or deb-src",
		"service: {name: nosuch, state: started}":               "Could not find the requested service nosuch: host",
		"systemd: {state: started}":                             `the "name" parameter is required`,
		"systemd: {name: a, scope: user}":                       "must be one of system",
		"user: {name: a, password: \"x\\nroot:y\"}":             "not a hash",
		"user: {name: root, groups: nosuch}":                    "Group nosuch does not exist",
		"group: {name: a, non_unique: true}":                    `needs the "gid" parameter`,
		"authorized_key: {user: root, key: /root/id.pub}":       "invalid key specified",
		"authorized_key: {user: nobody, key: ssh-rsa AAAA}":     "there is no user nobody",
		"cron: {name: a, job: b, cron_file: c}":                 `needs the "user" parameter`,
		"cron: {name: a, job: b, hour: 1, special_time: daily}": "special_time cannot be combined",
		"cron: {name: a, cron_file: /etc/crontab}":              "reserved for the system",
		"mount: {path: /a, state: mounted}":                     `needs "src"`,
		"apt_repository: {repo: 'ppa:a/b'}":                     "for a PPA",
		"hostname: {name: --help}":                              "not a host name",
		"timezone: {name: ../../../etc/passwd}":                 "not a time zone",
		"timezone: {name: Mars/Base}":                           "there is no time zone",
		"openssh_keypair: {path: /k, size: 512}":                "from 1024",
		"package_facts: {manager: rpm}":                         "only the packages of apt",
		"modprobe: {name: --all}":                               "not the name of a kernel module",
		"modprobe: {name: ../x}":                                "not the name of a kernel module",
		"service: {name: nosuch, state: started, use: service}": "Could not find the requested service",
		"sysctl: {name: vm.swappiness}":                         `needs the "value" parameter`,

		`debconf: {name: p, question: q, vtype: text, value: "a\nb"}`: "must be one line",
	} {
		for _, check := range []bool{true, false} {
			_, err := runTask(t, fake.New(), task, check)
			if err == nil {
				t.Fatalf("%s: no error", task)
			}
			assertContains(t, err.Error(), want)
		}
	}
}
