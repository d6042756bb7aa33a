package playbooks

import (
	"reflect"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
)

// builtInCatalog are the roles and actions that the built-in playbooks count on.
func builtInCatalog() Catalog {
	one := func(name string) CatalogAction { return CatalogAction{Name: name, OneByOne: true} }
	all := func(name string) CatalogAction { return CatalogAction{Name: name} }
	return Catalog{
		{Name: "preflight", Actions: []CatalogAction{all("ready")}}, {Name: "cluster"},
		{Name: "pki", Actions: []CatalogAction{
			all("leave"), all("replaceable"), all("replace-expired"), all("introduce"), all("sign"), all("forget"),
		}},
		{Name: "os"},
		{Name: "apt_repo", Actions: []CatalogAction{all("read-bundle"), all("download-bundle"),
			{Name: "check", Takes: []string{"versions_of"}}}},
		{Name: "firewall", Actions: []CatalogAction{all("check"), all("tighten")}},
		{Name: "pgbackrest", Actions: []CatalogAction{
			all("archivable"), all("archive"), {Name: "backup", Takes: []string{"type"}},
			all("begin-backup"), all("try"), all("copyable"), all("archive-stopped"),
			{Name: "expirable", Takes: []string{"set", "keep_full", "repository", "force", "consent"}},
			{Name: "expire", Takes: []string{"set", "keep_full", "repository", "force", "consent"}},
			{Name: "undo", Takes: []string{"without"}},
			{Name: "copy", Takes: []string{"time", "latest", "xid", "lsn", "name", "set", "timeline", "end"}},
			{Name: "restorable",
				Takes: []string{"time", "latest", "xid", "lsn", "name", "set", "timeline", "host", "keep", "roles", "replicas",
					"ignore", "consent"}},
			all("check-restored"), all("end-recovery"),
			all("prepare"), one("halt"), all("restore"), all("follow"), all("finish"), all("complete"), all("lead-again"), all("rejoin"), all("forget-restore"),
		}},
		{Name: "etcd", Group: "etcd", Actions: []CatalogAction{
			all("check"), all("ready"), all("download"), one("replace"), one("restart"), one("upgrade"), all("removable"),
			one("remove"), all("leave"), all("reread"), all("restart-expired"),
		}},
		{Name: "postgres", Group: "postgres", Actions: []CatalogAction{{Name: "check"}}},
		{Name: "patroni", Group: "postgres", Actions: []CatalogAction{
			all("locales"), all("rotatable"), all("complete"), all("slots"),
			one("enable-tls"), one("require-tls"), one("finish-tls"),
			all("check"), all("ready"), all("healthy"), all("recovered"), all("open-drill"), one("drill"), all("close-drill"), all("verify"), all("admit"), all("download"), {Name: "restart", OneByOne: true, Takes: []string{"force", "since"}},
			{Name: "failover-check", Takes: []string{"from", "to", "force"}},
			{Name: "failover", Takes: []string{"from", "to", "force"}},
			one("pause"), {Name: "resume", OneByOne: true, Takes: []string{"force"}}, one("reinit"),
			{Name: "switchover", OneByOne: true, Takes: []string{"to", "force", "reindex"}},
			{Name: "check-rebuild", Takes: []string{"release", "reindex"}}, one("upgrade"), all("close"), all("prove"),
			all("check-name"), all("check-removal"),
			all("removable"), one("yield"), one("leave"), all("forget"), one("reread-etcd"),
		}},
		{Name: "haproxy", Group: "balancers", Actions: []CatalogAction{all("ready"), all("download"), one("restart"), one("upgrade"), all("reload")}},
	}
}

func withMajorUpgrade(catalog Catalog) Catalog {
	actions := map[string]string{
		"pgbackrest": "repoint stanza", "pgbouncer": "client",
		"patroni": "rehearse begin detach stop convert link lead return rejoin returned follow serve analyze finish " +
			"clean close advise undoable undo halt revive recopy",
	}
	for i, role := range catalog {
		for name := range strings.FieldsSeq(actions[role.Name]) {
			action := CatalogAction{Name: "major-" + name, Takes: []string{"rehearse", "finish"}}
			catalog[i].Actions = append(catalog[i].Actions, action)
		}
	}
	return catalog
}

func withClone(catalog Catalog) Catalog {
	actions := map[string]string{
		"pgbackrest": "stanza", "patroni": "check plan prepare inspect begin halt replace follow finish clean close",
	}
	takes := strings.Fields("time latest xid lsn name set timeline ignore consent")
	for i, role := range catalog {
		for name := range strings.FieldsSeq(actions[role.Name]) {
			catalog[i].Actions = append(catalog[i].Actions, CatalogAction{Name: "clone-" + name, Takes: takes})
		}
	}
	return catalog
}

func withImport(catalog Catalog) Catalog {
	actions := map[string]string{"patroni": "check members begin route copy switchable switch undoable undo clean"}
	takes := strings.Fields("from databases exclude_schemas exclude_extensions rehearse keyless recopy ignore finish " +
		"accept")
	for i, role := range catalog {
		for name := range strings.FieldsSeq(actions[role.Name]) {
			catalog[i].Actions = append(catalog[i].Actions, CatalogAction{Name: "import-" + name, Takes: takes})
		}
	}
	return catalog
}

func withDowntime(catalog Catalog) Catalog {
	actions := map[string]string{
		"cluster": "stop-check stop-begin stop-services start-check start-begin start-services start-close " +
			"destroy-check destroy-begin destroy-schedule destroy-services destroy-files destroy-close " +
			"removable drain retire",
		"patroni": "stop-check stop-pause stop-leader stop-members start-leader start-members " +
			"destroy-check destroy-members",
		"pgbackrest": "destroy-check destroy-backups",
		"etcd":       "stop-follower",
	}
	for i, role := range catalog {
		for name := range strings.FieldsSeq(actions[role.Name]) {
			catalog[i].Actions = append(catalog[i].Actions, CatalogAction{Name: name, Takes: []string{"force", "backups"}})
		}
	}
	return catalog
}

func withRegions(catalog Catalog) Catalog {
	actions := map[string]string{
		"pgbackrest": "archive", "etcd": "refound", "haproxy": "route",
		"patroni": "switchable prepare demote promote follow lost fence force settle rejoinable begin halt set-aside " +
			"reseed close verify",
	}
	for i, role := range catalog {
		for name := range strings.FieldsSeq(actions[role.Name]) {
			action := CatalogAction{Name: "region-" + name, Takes: []string{"checkpoint", "ignore"}}
			catalog[i].Actions = append(catalog[i].Actions, action)
		}
	}
	return catalog
}

func withQuorum(catalog Catalog) Catalog {
	actions := map[string]string{"etcd": "check force set-aside rejoin close", "patroni": "check plan start promote serve"}
	for i, role := range catalog {
		for name := range strings.FieldsSeq(actions[role.Name]) {
			catalog[i].Actions = append(catalog[i].Actions, CatalogAction{Name: "quorum-" + name})
		}
	}
	return catalog
}

func withRebuild(catalog Catalog) Catalog {
	actions := map[string]string{
		"etcd":    "check set-aside bootstrap",
		"patroni": "check block stop-primary stop-replicas survey start-leader start-replicas close",
	}
	for i, role := range catalog {
		for name := range strings.FieldsSeq(actions[role.Name]) {
			catalog[i].Actions = append(catalog[i].Actions, CatalogAction{Name: "rebuild-" + name, Takes: []string{"without"}})
		}
	}
	return catalog
}

func TestBuiltInPlaybooks(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range BuiltIns() {
		var problems config.Problems
		book := Load(name, &config.Files{}, &problems)
		pooler := CatalogRole{Name: "pgbouncer", Actions: []CatalogAction{
			{Name: "release"}, {Name: "reconnect"}, {Name: "recycle"},
		}}
		catalog := withClone(withReboots(withDowntime(withImport(withRebuild(builtInCatalog())))))
		catalog = append(catalog, CatalogRole{Name: "pacemaker", Actions: []CatalogAction{{Name: "removable"}}})
		book.Validate(append(withMajorUpgrade(append(withRegions(withQuorum(catalog)), pooler)),
			CatalogRole{Name: "pgmonitor", Actions: []CatalogAction{{Name: "introduce"}, {Name: "forget"}}}), &problems)
		if err := problems.Err(); err != nil || !book.BuiltIn || len(book.Plays) == 0 {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestValidate(t *testing.T) {
	dir := writeFiles(t, map[string]string{"p.yml": `
- {hosts: all, roles: [etdc]}
- {hosts: all, roles: [zzzzzzzzzz]}
- {hosts: etcd, roles: [{role: etcd, action: restat}]}
- {hosts: etcd, roles: [{role: os, action: restart}]}
- {hosts: etcd, serial: 2, roles: [{role: etcd, action: restart}]}
- {hosts: etcd, serial: 1, roles: [{role: etcd, action: restart}]}
- {hosts: etcd, roles: [etcd, {role: etcd, action: restart}]}
- {hosts: etcd, serial: 2, roles: [etcd, {role: etcd, action: ready}]}
`})
	var problems config.Problems
	book := Load(dir+"/p.yml", &config.Files{}, &problems)
	book.Validate(builtInCatalog(), &problems)
	want := []string{
		`p.yml:2:24: roles: unknown role "etdc" (did you mean "etcd"?)`,
		`p.yml:3:24: roles: unknown role "zzzzzzzzzz" (known: apt_repo, cluster, etcd, firewall, haproxy, os, patroni, pgbackrest, pki, postgres, preflight)`,
		`p.yml:4:46: roles: role etcd has no action "restat" (did you mean "restart"?)`,
		`p.yml:5:44: roles: role os has no actions`,
		`p.yml:6:25: serial: etcd restart always runs one host at a time; remove "serial" from the play`,
		`p.yml:8:38: roles: etcd restart runs one host at a time; give it a play of its own`,
	}
	if got := problemLines(&problems, dir); !reflect.DeepEqual(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
