package system

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// aptHost returns a host whose apt-get prints the given output. Unless it simulates, the output goes to its unit's log.
func aptHost(printed string) *fake.Host {
	h := fake.New()
	h.Install(fake.Package{Name: "jq", Version: "1.6-2"}, fake.Package{Name: "less", Version: "6"},
		fake.Package{Name: "patroni", Version: "4.0", Status: "hold ok installed"},
		fake.Package{Name: "old", Version: "1", Status: "deinstall ok config-files"})
	h.Offer(fake.Package{Name: "jq", Version: "1.7-1"}, fake.Package{Name: "tree", Version: "2"},
		fake.Package{Name: "patroni", Version: "4.1"})
	h.Say("jq\nless\ntree\n", "apt-cache", "pkgnames")
	h.Say("jq:amd64 1.8", "dpkg-deb")
	h.Answer(func(c modules.Command) (string, error) {
		if !slices.Contains(c.Argv, "--simulate") {
			h.Put("/run/pgrun/apt.log", printed)
		}
		return printed, nil
	}, "apt-get")
	return h
}

const oneNew = "0 upgraded, 1 newly installed, 0 to remove and 0 not upgraded.\n"

func TestAptCommands(t *testing.T) {
	for args, want := range map[string]string{
		"{name: [jq, tree]}":                       "install --no-upgrade -- tree",
		"{name: 'tr*', install_recommends: no}":    "install -o APT::Install-Recommends=no --no-upgrade -- tree",
		"{name: jq=1.5*, allow_downgrade: true}":   `install --allow-downgrades -- "jq=1.5*"`,
		"{name: 'jq,less', state: latest}":         "install -- jq",
		"{name: patroni, state: latest}":           "install -- patroni",
		"{name: tree, default_release: backports}": "install -t backports --no-upgrade -- tree",
		"{name: [jq, old, tree], state: absent}":   "remove -- jq",
		"{name: old, state: absent, purge: true}":  "remove --purge -- old",
		"{upgrade: yes}":                           "upgrade --with-new-pkgs",
		"{name: '*', state: latest}":               "upgrade --with-new-pkgs",
		"{autoremove: true}":                       "autoremove --auto-remove",
		"{deb: /tmp/jq.deb}":                       "install --no-remove -- /tmp/jq.deb",

		"{upgrade: dist, allow_change_held_packages: true}":   "dist-upgrade",
		"{name: patroni=4, allow_change_held_packages: true}": "install --allow-change-held-packages -- patroni=4",
	} {
		h := aptHost(oneNew)
		checkAndRun(t, h, "apt: "+args, true)
		log := strings.ReplaceAll(h.Log(), " -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold", "")
		assertContains(t, log, "DPkg::Lock::Timeout=60 "+want+"\n")
		if strings.Contains(log, "policy-rc.d") {
			t.Errorf("%s keeps services from starting:\n%s", args, log)
		}
	}
}

func TestAptHasNothingToDo(t *testing.T) {
	for _, args := range []string{
		"{name: [jq, patroni, jq=1.6*]}", "{name: less, state: latest}", "{name: [tree, old], state: absent}",
		"{name: tree, state: latest, only_upgrade: true}", "{update_cache: true, cache_valid_time: 86400}",
	} {
		assertUnchanged(t, aptHost(oneNew), "apt: "+args)
	}
	held := aptHost("0 upgraded, 0 newly installed, 0 to remove and 1 not upgraded.\n")
	checkAndRun(t, held, "apt: {upgrade: dist}", false)
}

func TestAptUpdatesOldLists(t *testing.T) {
	h := fake.New()
	h.Put("/var/lib/apt/periodic/update-success-stamp", "")
	h.Answer(func(modules.Command) (string, error) {
		h.Put("/var/lib/apt/periodic/update-success-stamp", "")
		return "", nil
	}, "apt-get", "update")
	assertContains(t, checkAndRun(t, h, "apt: {cache_valid_time: 60}", true), `"cache_updated":true`)
}

func TestAptMarksDependenciesAsManual(t *testing.T) {
	h := aptHost(oneNew)
	h.Put("/var/lib/apt/extended_states", "Package: less\nAuto-Installed: 0\n\nPackage: jq\nAuto-Installed: 1\n\n")
	h.Say("", "apt-mark")
	checkAndRun(t, h, "package: {name: [less, jq]}", false)
	assertContains(t, h.Log(), "exec apt-mark manual jq\n")
}

func TestAptRestoresThePolicyAndHidesTheEnvironment(t *testing.T) {
	h := aptHost(oneNew)
	h.Put("/usr/sbin/policy-rc.d", "theirs")
	if _, err := runTask(t, h, "apt: {name: tree, policy_rc_d: 101}", false, "http_proxy=http://a:b@proxy"); err != nil {
		t.Fatal(err)
	}
	assertContains(t, h.Log(), "  | exit 101\n", `  | http_proxy="http://a:b@proxy"`)
	if got := h.Content("/usr/sbin/policy-rc.d") + h.Content("/run/pgrun/apt.env"); got != "theirs" {
		t.Errorf("left behind: %q", got)
	}
}

func TestRepository(t *testing.T) {
	const (
		armored = "-----BEGIN PGP PUBLIC KEY BLOCK-----"
		head    = "Components: main\nEnabled: yes\nX-Repolib-Name: My_Repo 1.0\nSigned-By:"
		tail    = "\nSuites: a b\nTypes: deb\nURIs: http://mirror\n"
		file    = "/etc/apt/sources.list.d/my-repo-10.sources"
	)
	for key, want := range map[string]string{
		"/usr/share/keyrings/a.gpg":   " /usr/share/keyrings/a.gpg",
		"https://mirror/moved":        " /etc/apt/keyrings/my-repo-10.asc",
		`"` + armored + `\n\n abc\n"`: "\n    " + armored + "\n    .\n    abc",
	} {
		h := fake.New()
		h.Serve("GET", "https://mirror/key", 200, armored)
		h.Handle("GET", "https://mirror/moved", func(modules.Request) (*modules.Response, error) {
			return &modules.Response{Status: 302, Header: map[string]string{"Location": "/key"}}, nil
		})
		task := "deb822_repository: {name: My_Repo 1.0, uris: 'http://mirror', suites: [a, b], components: main, " +
			"enabled: true, signed_by: " + key + "}"
		checkAndRun(t, h, task, true)
		if got := h.Content(file); got != head+want+tail {
			t.Errorf("%s gives\n%s", key, got)
		}
		assertUnchanged(t, h, task)
		checkAndRun(t, h, "deb822_repository: {name: My_Repo 1.0, state: absent}", true)
		if left := h.Content(file) + h.Content("/etc/apt/keyrings/my-repo-10.asc"); left != "" {
			t.Errorf("left behind: %s", left)
		}
	}
}
