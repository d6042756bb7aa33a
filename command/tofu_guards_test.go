package command

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

type tofuEdit func(t *testing.T, dir string)

func replacing(name, old, with string) tofuEdit {
	return func(t *testing.T, dir string) { replaceIn(t, dir, name, old, with) }
}

func settingVariable(line string) tofuEdit {
	return replacing("cluster.auto.tfvars", "\nbucket_region", "\n"+line+"\n\nbucket_region")
}

func writing(name, text string) tofuEdit {
	return func(t *testing.T, dir string) {
		noError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
}

func removing(name string) tofuEdit {
	return func(t *testing.T, dir string) { noError(t, os.Remove(filepath.Join(dir, name))) }
}

// packingAllBut packs the inventory, and puts back the former version of one output.
func packingAllBut(name string) tofuEdit {
	return func(t *testing.T, dir string) {
		defer writing(name, readText(t, filepath.Join(dir, name)))(t, dir)
		packInventory(t, dir)
	}
}

func TestOpenTofuRefusesAHarmfulPlan(t *testing.T) {
	const vars, servers = "cluster.auto.tfvars", "inventory/group_vars/postgres.yml"
	var (
		formerVariables = replacing(vars, "    zones   = [0, 1, 2]\n", "")
		leaveZone       = replacing(vars, "db3 = { zone = 2", "db4 = { zone = 0")
		enlarge         = settingVariable(`postgres_type = "m7i.xlarge"`)
		graviton        = settingVariable(`postgres_type = "m7g.large"`)
		atOnce          = settingVariable("resize_all_at_once = true")
		edit            = replacing(servers, "200", "300")
	)
	type edits []tofuEdit
	for name, c := range map[string]struct {
		edits edits
		want  string // "": the plan passes
	}{
		"no change":                  {edits{packInventory}, ""},
		"the variables of 0.6.0":     {edits{formerVariables}, ""},
		"a zone without an instance": {edits{leaveZone}, ""},
		"a zone that does not exist": {edits{replacing(vars, "db3 = { zone = 2", "db4 = { zone = 3")}, "has no zone 3"},
		"a dropped zone":             {edits{formerVariables, leaveZone}, "subnets of zone 2 of eu-west-1,"},
		"one larger instance":        {edits{replacing(vars, "db2 = {", `db2 = { type = "m7i.xlarge",`)}, ""},
		"all are larger":             {edits{enlarge}, "db1, db2, db3 of the group postgres at the same time"},
		"and that is wanted":         {edits{enlarge, atOnce}, ""},
		"a type for arm64":           {edits{graviton, atOnce}, "db3 (m7g.large) cannot run an image for amd64"},
		"another architecture": {edits{
			graviton, atOnce, settingVariable(`architecture = "arm64"`), settingVariable(`other_type = "c7g.large"`),
			writing("pgrun-linux-arm64", "a program"),
		}, "var.architecture has changed"},
		"another name": {edits{
			replacing("inventory/group_vars/all/cluster.yml", "orders", "other"),
			replacing("inventory/aws_ec2.yml", "orders", "other"), packInventory,
		}, "cannot be renamed"},
		"an edit":               {edits{edit}, "differs from the checkout in " + servers + ". Run"},
		"a packed edit":         {edits{edit, packInventory}, ""},
		"a deleted file":        {edits{removing(servers)}, "checkout in " + servers},
		"a new file":            {edits{writing("inventory/group_vars/etcd.yml", "{}")}, "group_vars/etcd.yml"},
		"another CA":            {edits{writing("ca.crt", "other")}, "checkout in ca.crt"},
		"an editor's file":      {edits{writing("inventory/.aws_ec2.yml.swp", "x")}, ""},
		"a file that is unread": {edits{writing("inventory/README.md", "x"), packInventory}, ""},
		"old user data":         {edits{edit, packingAllBut("user-data.yml")}, "not written together"},
		"an old archive":        {edits{edit, packingAllBut("inventory.tar.gz")}, "not written together"},
		"packed by 0.6.0":       {edits{removing("inventory.tar.gz.json")}, "pgrun 0.8.0 or later"},
		"packed by 0.7.0":       {edits{replacing("inventory.tar.gz.json", "needs", "other")}, "does not list"},
		"another binary":        {edits{writing("pgrun-linux-amd64", "older")}, "would not boot"},
	} {
		t.Run(name, func(t *testing.T) { checkPlan(t, c.edits, c.want) })
	}
}

// checkPlan applies the code of one region, edits it, and expects a refusal with want, or none.
func checkPlan(t *testing.T, edits []tofuEdit, want string) {
	t.Helper()
	dir, _ := awsDir(t, "eu-west-1")
	account := openTofu(t, dir).apply()
	for _, edit := range edits {
		edit(t, dir)
	}
	m := planIn(t, dir, account)
	if got := strings.Join(m.unmet, "\n"); !strings.Contains(got, want) || (got == "") != (want == "") {
		t.Errorf("want %q, got:\n%s", want, got)
	}
	for _, place := range []string{"eu-west-1/0", "eu-west-1/1", "eu-west-1/2"} {
		if want == "" && !m.value("aws_subnet.private").Type().HasAttribute(place) {
			t.Errorf("the subnet %s is gone", place)
		}
	}
}

func TestNoPlanTakesTwoHostsOfAGroup(t *testing.T) {
	const vars, both = "cluster.auto.tfvars", "lb1, lb2 of the group balancers"
	var (
		rename1, rename2 = replacing(vars, "lb1", "lb3"), replacing(vars, "lb2", "lb4")
		move1            = replacing(vars, "lb1 = { zone = 0", "lb1 = { zone = 2")
		move2            = replacing(vars, "lb2 = { zone = 1", "lb2 = { zone = 2")
		leaveEtcd        = replacing(vars, `"etcd", `, "")
	)
	type edits []tofuEdit
	for name, c := range map[string]struct {
		edits edits
		want  string
	}{
		"one is renamed":          {edits{rename1}, ""},
		"both are renamed":        {edits{rename1, rename2}, both},
		"both are moved":          {edits{move1, move2}, both},
		"consent to a resize":     {edits{move1, move2, settingVariable("resize_all_at_once = true")}, both},
		"one moves and one grows": {edits{move1, replacing(vars, "lb2 = {", `lb2 = { type = "c7i.xlarge",`)}, both},
		"one of each group":       {edits{move1, replacing(vars, "db2 = {", `db2 = { type = "m7i.xlarge",`)}, ""},
		"two leave etcd":          {edits{leaveEtcd, leaveEtcd}, "db1, db2 of the group etcd"},
		"larger volumes":          {edits{settingVariable("data_gib = 200")}, ""},
		"smaller volumes":         {edits{settingVariable("data_gib = 50")}, "db3 (100 GiB) is larger"},
	} {
		t.Run(name, func(t *testing.T) { checkPlan(t, c.edits, c.want) })
	}
}

func TestOpenTofuRefusesAnInventoryThatItCannotFollow(t *testing.T) {
	const servers = "inventory/group_vars/postgres.yml"
	onHost := func(text string) tofuEdit {
		return func(t *testing.T, dir string) {
			noError(t, os.Mkdir(dir+"/inventory/host_vars", 0o755))
			writing("inventory/host_vars/lb1.yml", text)(t, dir)
		}
	}
	for want, edit := range map[string]tofuEdit{
		"ports of the group monitor are unknown":    addMonitor,
		"open pgbouncer.port: 6543":                 onHost("pgbouncer: {port: 6543}"),
		"open etcd.peer_port: 2390":                 replacing(servers, "imds:", "etcd: {peer_port: 2390}\nimds:"),
		"postgres.port in eu-west-1/postgres has":   replacing(servers, "postgres:\n", "postgres:\n  port: 5433\n"),
		"one backup bucket":                         onHost("pgbackrest: {s3: {bucket: second}}"),
		"one backup bucket, in eu-west-1":           replacing(awsServices, "region: eu-west-1", "region: eu-west-2"),
		"Name it in pgbackrest.s3":                  replacing(awsServices, "amazonaws.com", "example.com"),
		"No playbook could log in to db1, db2":      replacing(awsServices, awsKeys, ""),
		"a key that you remove there would go on w": settingVariable(`ssh_keys = ["alice"]`),
	} {
		t.Run(want, func(t *testing.T) { checkPlan(t, []tofuEdit{edit, packInventory}, want) })
	}
}

func TestTheUploadNeedsOnlyTheRegionOfTheBuckets(t *testing.T) {
	dir, _ := awsDir(t, threeRegions)
	m := openTofu(t, dir)
	needed := []string{"aws_s3_object.boot"}
	for i := 0; i < len(needed); i++ {
		b := m.findBlock(strings.TrimPrefix(needed[i], "data."))
		if b.Body.Attributes["region"] != nil {
			t.Errorf("the upload depends on %s", needed[i])
		}
		m.walk(b, nil)
		for name := range m.values {
			if !strings.HasPrefix(name, "var.") && !strings.HasPrefix(name, "local.") && !slices.Contains(needed, name) {
				needed = append(needed, name)
			}
		}
	}
	if !slices.Contains(needed, "terraform_data.packed") {
		t.Errorf("the upload does not check the archive: it depends on %q", needed)
	}
}
