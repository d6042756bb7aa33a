package command

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// tofuAccount is what an apply has left in AWS and in the state.
type tofuAccount struct {
	types    map[string]string // of instances and subnets, by region and the tag Name
	identity cty.Value
}

func eachScope(key, value cty.Value) map[string]cty.Value {
	return map[string]cty.Value{"each": cty.ObjectVal(map[string]cty.Value{"key": key, "value": value})}
}

func (m *tofuModule) findBlock(name string) *hclsyntax.Block {
	return m.blocks[slices.IndexFunc(m.blocks, func(b *hclsyntax.Block) bool {
		return strings.Join(b.Labels, ".") == name
	})]
}

// locate returns the region and the tag Name of a resource, or those that a data source looks for.
func (m *tofuModule) locate(b *hclsyntax.Block, tags string, scope map[string]cty.Value) string {
	return m.eval(b.Body.Attributes["region"].Expr, scope).AsString() + " " +
		m.eval(b.Body.Attributes[tags].Expr, scope).GetAttr("Name").AsString()
}

func (m *tofuModule) apply() *tofuAccount {
	input := m.findBlock("terraform_data.identity").Body.Attributes["input"]
	a := &tofuAccount{types: map[string]string{}, identity: m.eval(input.Expr, nil)}
	for _, b := range []*hclsyntax.Block{m.findBlock("aws_instance.member"), m.findBlock("aws_subnet.private")} {
		for key, value := range m.eval(b.Body.Attributes["for_each"].Expr, nil).Elements() {
			kind, scope := "subnet", eachScope(key, value)
			if given := b.Body.Attributes["instance_type"]; given != nil {
				kind = m.eval(given.Expr, scope).AsString()
			}
			a.types[m.locate(b, "tags", scope)] = kind
		}
	}
	return a
}

// askAccount answers for the data sources and the state that the guards read.
func (m *tofuModule) askAccount(b *hclsyntax.Block, scope map[string]cty.Value) cty.Value {
	listOf := func(attribute, item string) cty.Value {
		list := cty.ListValEmpty(cty.String)
		if item != "" {
			list = cty.ListVal([]cty.Value{cty.StringVal(item)})
		}
		return cty.ObjectVal(map[string]cty.Value{attribute: list})
	}
	switch kind := b.Labels[0]; {
	case m.account == nil:
	case b.Labels[1] == "identity":
		return cty.ObjectVal(map[string]cty.Value{"output": m.account.identity})
	case kind == "aws_subnets":
		return listOf("ids", m.account.types[m.locate(b, "tags", scope)])
	case kind == "aws_instances":
		found := m.account.types[m.locate(b, "instance_tags", scope)]
		for _, filter := range b.Body.Blocks {
			has := map[string]string{"instance-type": found, "architecture": "x86_64"}
			name, values := filter.Body.Attributes["name"].Expr, filter.Body.Attributes["values"].Expr
			if m.eval(values, scope).AsValueSlice()[0].AsString() != has[m.eval(name, scope).AsString()] {
				found = ""
			}
		}
		return listOf("ids", found)
	case kind == "aws_ec2_instance_type":
		if strings.Contains(m.eval(b.Body.Attributes["instance_type"].Expr, scope).AsString(), "g.") {
			return listOf("supported_architectures", "arm64")
		}
		return listOf("supported_architectures", "x86_64")
	}
	return cty.DynamicVal
}

type tofuEdit func(t *testing.T, dir string)

func replacing(name, old, with string) tofuEdit {
	return func(t *testing.T, dir string) { replaceIn(t, dir, name, old, with) }
}

func settingVariable(line string) tofuEdit {
	return replacing("cluster.auto.tfvars", "\nssh_keys", "\n"+line+"\n\nssh_keys")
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
		"a new zone":                 {edits{replacing(vars, "db3 = { zone = 2", "db4 = { zone = 3")}, ""},
		"a dropped zone":             {edits{formerVariables, leaveZone}, "subnets of zone 2 of eu-west-1,"},
		"one larger instance":        {edits{replacing(vars, "db2 = {", `db2 = { type = "m7i.xlarge",`)}, ""},
		"all are larger":             {edits{enlarge}, "stop db1, db2, db3 at the same time"},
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
		"packed by 0.6.0":       {edits{removing("inventory.tar.gz.json")}, "pgrun 0.7.0 or later"},
		"another binary":        {edits{writing("pgrun-linux-amd64", "older")}, "would not boot"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, _ := awsDir(t, "eu-west-1")
			account := openTofu(t, dir).apply()
			for _, edit := range c.edits {
				edit(t, dir)
			}
			m := openTofu(t, dir)
			m.account = account
			m.plan()
			if got := strings.Join(m.unmet, "\n"); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
				t.Errorf("want %q, got:\n%s", c.want, got)
			}
			for _, place := range []string{"eu-west-1/0", "eu-west-1/1", "eu-west-1/2"} {
				if c.want == "" && !m.value("aws_subnet.private").Type().HasAttribute(place) {
					t.Errorf("the subnet %s is gone", place)
				}
			}
		})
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
