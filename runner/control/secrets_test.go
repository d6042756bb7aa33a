package control

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/run/engine"
	"github.com/pgrun/pgrun/internal/status/diagnosis"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const withoutAppSecret = `
all:
  vars:
    cluster: {name: orders, postgres_version: 17}
    patroni:
      superuser_password: !env KNOWN_SECRET
      restapi_password: !env KNOWN_SECRET
      replication_password: !env KNOWN_SECRET
      rewind_password: !env KNOWN_SECRET
    postgres:
      roles: [{name: app, password: !file gone}, {name: reports, password: !env KNOWN_SECRET}]
  children:
    postgres: &members
      hosts: {db1: {ansible_host: 10.0.0.1}, db2: {ansible_host: 10.0.0.2}, db3: {ansible_host: 10.0.0.3}}
    etcd: *members
`

const knownSecret = "long-enough-for-patroni"

func prepareWithoutAppSecret(t *testing.T, name string, adjust func(*Options)) (*Plan, error) {
	t.Helper()
	t.Setenv("KNOWN_SECRET", knownSecret)
	return newLab(t).prepare(withoutAppSecret, "- import_playbook: "+name, func(o *Options) {
		o.Registry, o.Playbook = roles.Registry(), playbooks.Load(name, o.Inventory.Files, o.Problems)
		adjust(o)
	})
}

func TestSwitchoverGoesWithoutAnUnusedSecret(t *testing.T) {
	plan, err := prepareWithoutAppSecret(t, "switchover.yml", func(*Options) {})
	if err != nil {
		t.Fatal(err)
	}
	assistant, err := newRun(t.Context(), plan, Operator{}).planAssistant(t.Context(), "db1", "patroni", nil)
	if err != nil {
		t.Fatal(err)
	}
	status := plan.statusPlan(t.Context(), diagnosis.Run{Hosts: plan.Hosts})
	for name, p := range map[string]*Plan{"run": plan, "assistant": assistant, "diagnosis": status} {
		var sent postgres.Role
		if err := config.DecodeText(p.setups["db1"].Sections["postgres"], &sent); err != nil {
			t.Fatal(err)
		}
		if masked := config.SecretsIn(&sent); !sent.Roles[0].Password.IsSet() || fmt.Sprint(masked) != "["+knownSecret+"]" {
			t.Errorf("%s: the password counts as unset, or the host masks only %q", name, masked)
		}
		err := engine.Guard(func() error { sent.Roles[0].Password.Reveal(); return nil })
		if fails := strings.Contains(fmt.Sprint(err), "postgres.roles[0].password"); fails != (p == plan) {
			t.Errorf("%s: reading the missing secret: %v", name, err)
		}
	}
}

func TestUnknownCodeGetsAllSecrets(t *testing.T) {
	for name, adjust := range map[string]func(*Options){
		"a file named like a built-in playbook": func(o *Options) { o.Playbook.BuiltIn = false },
		"another program's role": func(o *Options) {
			o.Registry = append(o.Registry, runner.Entry{
				Name: "thing", Group: "postgres", Reads: []string{"postgres"}, New: func() runner.Role { return &section{} },
			})
		},
	} {
		_, err := prepareWithoutAppSecret(t, "restart.yml", adjust)
		if !strings.Contains(fmt.Sprint(err), "postgres.roles[0].password: the file") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
