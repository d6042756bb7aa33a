package system

import (
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

func accountHost() *fake.Host {
	h := fake.New()
	h.AddUser("ann", 1000, "/home/ann", "/bin/sh")
	h.PutDir("/home/ann", modules.Attributes{Owner: "ann"})
	h.Put("/etc/group", h.Content("/etc/group")+"adm:x:4:ann\ndba:x:50:\n")
	h.Put("/etc/shadow", "ann:$6$old:20000:0:99999:7::21000:\n")
	for _, program := range []string{"usermod", "userdel", "chpasswd", "chage", "groupmod", "groupdel", "cp"} {
		h.Say("", program)
	}
	return h
}

func TestAccountChanges(t *testing.T) {
	for task, want := range map[string]string{
		"user: {name: ann, groups: dba, append: true}":        "exec usermod --groups dba --append -- ann\n",
		"user: {name: ann, groups: [adm, 50]}":                "exec usermod --groups adm,dba -- ann\n",
		"user: {name: ann, groups: ''}":                       "exec usermod --groups \"\" -- ann\n",
		"user: {name: ann, group: dba, shell: /bin/bash}":     "exec usermod --shell /bin/bash --gid 50 -- ann\n",
		"user: {name: ann, home: /srv/ann, move_home: true}":  "exec usermod -d /srv/ann --move-home -- ann\n",
		"user: {name: ann, password_lock: true}":              "exec usermod --lock -- ann\n",
		"user: {name: ann, expires: -1}":                      "exec chage --expiredate -1 -- ann\n",
		"user: {name: ann, password: $6$n, password_lock: 1}": "  | ann:!$6$n\n",
		"user: {name: ann, state: absent, remove: true}":      "exec userdel --remove -- ann\n",
		"user: {name: dba, system: true, createhome: no}":     "exec useradd --no-user-group --system --no-create-home",
		"user: {name: bob, group: dba}":                       "exec useradd --gid dba --create-home -- bob\n",
		"group: {name: ops, gid: 70, system: true}":           "exec groupadd --system --gid 70 -- ops\n",
		"group: {name: dba, gid: 51}":                         "exec groupmod --gid 51 -- dba\n",
		"group: {name: dba, state: absent}":                   "exec groupdel -- dba\n",
	} {
		h := accountHost()
		h.Answer(func(c modules.Command) (string, error) {
			h.AddUser(c.Argv[len(c.Argv)-1], 1001, "/srv", "/bin/sh")
			return "", nil
		}, "useradd")
		checkAndRun(t, h, task, true)
		assertContains(t, h.Log(), want)
		for line := range strings.Lines(h.Log()) {
			if strings.HasPrefix(line, "exec") && strings.Contains(line, "$6$") {
				t.Errorf("the hash is an argument: %s", line)
			}
		}
	}
}

func TestAccountsUnchanged(t *testing.T) {
	for task, want := range map[string]string{
		"user: {name: ann, uid: 1000, group: ann, groups: adm}":           `"uid":1000,"group":1000,"comment":""`,
		"user: {name: ann, groups: [], append: true}":                     `"home":"/home/ann"`,
		"user: {name: ann, password: $6$old, expires: 1814400001}":        `"password":"NOT_LOGGING_PASSWORD"`,
		"user: {name: ann, password: $6$new, update_password: on_create}": `"state":"present"`,
		"user: {name: bob, state: absent}":                                `"state":"absent"`,
		"group: {name: dba, gid: 50}":                                     `"gid":50`,
	} {
		assertContains(t, assertUnchanged(t, accountHost(), task), want)
	}
}

func TestMissingHome(t *testing.T) {
	h := accountHost()
	h.Delete("/home/ann")
	h.Put("/etc/login.defs", "UMASK 022\nHOME_MODE\t0700\n")
	checkAndRun(t, h, "user: {name: ann}", true)
	assertContains(t, h.Log(), "exec as ann cp ", "0700")
	assertUnchanged(t, h, "user: {name: ann}")
}

func TestGeneratedKey(t *testing.T) {
	h := accountHost()
	task := "user: {name: ann, generate_ssh_key: true, ssh_key_type: ed25519, " +
		"ssh_key_comment: c, ssh_key_passphrase: p}"
	checkAndRun(t, h, task, true)
	signer, err := ssh.ParsePrivateKeyWithPassphrase([]byte(h.Content("/home/ann/.ssh/id_ed25519")), []byte("p"))
	if err != nil {
		t.Fatal(err)
	}
	assertContains(t, assertUnchanged(t, h, task), "256 "+ssh.FingerprintSHA256(signer.PublicKey())+" c (ED25519)")
}

func TestAuthorizedKeys(t *testing.T) {
	const (
		file   = "/home/ann/.ssh/authorized_keys"
		first  = "no-pty,command=\"echo ssh-rsa X, y\" ssh-rsa AAAA one\n"
		second = "ssh-ed25519 BBBB two\n"
		note   = "# ssh-rsa CCCC old\n"
	)
	for args, want := range map[string]string{
		`key: "ssh-rsa CCCC\n# no\nssh-rsa DDDD d"`:     note + first + second + "ssh-rsa CCCC \nssh-rsa DDDD d\n",
		`key: ssh-rsa AAAA, state: absent`:              note + second,
		`key: ssh-ed25519 BBBB two, exclusive: true`:    second,
		`key: ssh-rsa AAAA, comment: c, key_options: o`: note + second + "o ssh-rsa AAAA c\n",
	} {
		h := accountHost()
		h.Put(file, note+first+second)
		assertUnchanged(t, h, `authorized_key: {user: ann, key: 'command="echo ssh-rsa X, y",no-pty ssh-rsa AAAA one'}`)
		task := "ansible.posix.authorized_key: {user: ann, " + args + "}"
		checkAndRun(t, h, task, true)
		if got := h.Content(file); got != want {
			t.Errorf("%s gives\n%s", args, got)
		}
		assertContains(t, h.Log(), "0700", "0600")
		assertUnchanged(t, h, task)
	}
}

func TestAuthorizedKeysRefuseLinks(t *testing.T) {
	for link, target := range map[string]string{
		"/home/ann/.ssh": "/etc", "/home/ann/.ssh/authorized_keys": "/etc/shadow",
	} {
		h := accountHost()
		h.PutLink(link, target)
		_, err := runTask(t, h, "authorized_key: {user: ann, key: ssh-rsa AAAA}", false)
		if err == nil {
			t.Fatalf("%s was followed:\n%s", link, h.Log())
		}
		assertContains(t, err.Error(), "symbolic link")
	}
}
