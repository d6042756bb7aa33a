package command

import (
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/pgrun/pgrun/internal/base/lists"
)

// tofuAccount is what an apply has left in AWS and in the state. Each of its regions has three zones.
type tofuAccount struct {
	objects map[string][]awsObject // by the data source that lists them
	inputs  map[string]cty.Value   // of terraform_data, by name
	dataGiB cty.Value
}

// awsObject has the values that EC2's filters match, and its region. Its ID is its tag Name.
type awsObject map[string]string

func eachScope(key, value cty.Value) map[string]cty.Value {
	return map[string]cty.Value{"each": cty.ObjectVal(map[string]cty.Value{"key": key, "value": value})}
}

func (m *tofuModule) findBlock(name string) *hclsyntax.Block {
	return m.blocks[slices.IndexFunc(m.blocks, func(b *hclsyntax.Block) bool {
		return strings.Join(b.Labels, ".") == name
	})]
}

// describe returns the region and the tags of a resource, or those that a data source looks for.
func (m *tofuModule) describe(b *hclsyntax.Block, scope map[string]cty.Value) awsObject {
	object := awsObject{"region": m.eval(b.Body.Attributes["region"].Expr, scope).AsString()}
	for _, name := range []string{"tags", "instance_tags"} {
		if tags := b.Body.Attributes[name]; tags != nil {
			for key, value := range m.eval(tags.Expr, scope).Elements() {
				object["tag:"+key.AsString()] = value.AsString()
			}
		}
	}
	return object
}

func (m *tofuModule) apply() *tofuAccount {
	a := &tofuAccount{objects: map[string][]awsObject{}, inputs: map[string]cty.Value{}, dataGiB: m.value("var.data_gib")}
	for _, name := range []string{"identity", "first_apply"} {
		a.inputs[name] = m.eval(m.findBlock("terraform_data." + name).Body.Attributes["input"].Expr, nil)
	}
	for _, name := range []string{"aws_instance.member", "aws_subnet.private", "aws_ebs_volume.data"} {
		b := m.findBlock(name)
		for key, value := range m.eval(b.Body.Attributes["for_each"].Expr, nil).Elements() {
			object := m.describe(b, eachScope(key, value))
			object["tag:pgrun:cluster"], object["architecture"] = m.value("local.name").AsString(), "x86_64"
			object["availability-zone"] = "zone" + value.GetAttr("zone").AsBigFloat().String()
			if given := b.Body.Attributes["instance_type"]; given != nil {
				object["instance-type"] = m.eval(given.Expr, eachScope(key, value)).AsString()
			}
			a.objects[b.Labels[0]+"s"] = append(a.objects[b.Labels[0]+"s"], object)
		}
	}
	return a
}

func planIn(t *testing.T, dir string, account *tofuAccount) *tofuModule {
	t.Helper()
	m := openTofu(t, dir)
	m.account = account
	m.plan()
	return m
}

func objectWithList(attribute string, items ...string) cty.Value {
	list := cty.ListValEmpty(cty.String)
	if len(items) > 0 {
		list = cty.ListVal(lists.Map(items, cty.StringVal))
	}
	return cty.ObjectVal(map[string]cty.Value{attribute: list})
}

// askAccount answers for the data sources and the state that the guards read.
func (m *tofuModule) askAccount(b *hclsyntax.Block, scope map[string]cty.Value) cty.Value {
	if m.account == nil {
		return cty.DynamicVal
	}
	switch kind := b.Labels[0]; {
	case kind == "terraform_data" && m.account.inputs[b.Labels[1]] != cty.NilVal:
		return cty.ObjectVal(map[string]cty.Value{"output": m.account.inputs[b.Labels[1]]})
	case b.Type != "data":
	case m.account.objects[kind] != nil:
		return objectWithList("ids", m.findObjects(b, scope)...)
	case kind == "aws_ebs_volume":
		return cty.ObjectVal(map[string]cty.Value{"size": m.account.dataGiB})
	case kind == "aws_availability_zones":
		return objectWithList("names", "zone0", "zone1", "zone2")
	case kind == "aws_ec2_instance_type":
		if strings.Contains(m.eval(b.Body.Attributes["instance_type"].Expr, scope).AsString(), "g.") {
			return objectWithList("supported_architectures", "arm64")
		}
		return objectWithList("supported_architectures", "x86_64")
	}
	return cty.DynamicVal
}

func (m *tofuModule) findObjects(b *hclsyntax.Block, scope map[string]cty.Value) (ids []string) {
	wanted := m.describe(b, scope)
	add := func(filter *hclsyntax.Block, scope map[string]cty.Value) {
		name, values := filter.Body.Attributes["name"].Expr, filter.Body.Attributes["values"].Expr
		wanted[m.eval(name, scope).AsString()] = m.eval(values, scope).AsValueSlice()[0].AsString()
	}
	for _, filter := range b.Body.Blocks {
		if filter.Type != "dynamic" {
			add(filter, scope)
			continue
		}
		for _, value := range m.eval(filter.Body.Attributes["for_each"].Expr, scope).Elements() {
			add(filter.Body.Blocks[0], map[string]cty.Value{"filter": cty.ObjectVal(map[string]cty.Value{"value": value})})
		}
	}
	for _, object := range m.account.objects[b.Labels[0]] {
		isFound := true
		for name, pattern := range wanted {
			matches, err := path.Match(pattern, object[name])
			noError(m.t, err)
			isFound = isFound && matches
		}
		if isFound {
			ids = append(ids, object["tag:Name"])
		}
	}
	return ids
}
