package command

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/zclconf/go-cty/cty"
)

// listIngress returns the ports of a security group, with a + for those that clients reach.
func (m *tofuModule) listIngress(resource, key string) string {
	b := m.findBlock("aws_security_group." + resource)
	var ports []string
	for _, p := range m.eval(b.Body.Blocks[0].Body.Attributes["for_each"].Expr,
		eachScope(cty.StringVal(key), cty.DynamicVal)).AsValueSlice() {
		suffix := ""
		if p.Type().IsObjectType() {
			if p.GetAttr("clients").True() {
				suffix = "+"
			}
			p = p.GetAttr("port")
		}
		ports = append(ports, p.AsBigFloat().String()+suffix)
	}
	slices.Sort(ports)
	return strings.Join(ports, " ")
}

func (m *tofuModule) listKeys(name string) string {
	return strings.Join(slices.Sorted(maps.Keys(m.value(name).AsValueMap())), " ")
}

func (m *tofuModule) argument(block, name string) string {
	return m.eval(m.findBlock(block).Body.Attributes[name].Expr, nil).AsString()
}

func wantStrings(t *testing.T, pairs ...string) {
	t.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		if !strings.Contains(pair[0]+"$", pair[1]) {
			t.Errorf("got %q, want %q", pair[0], pair[1])
		}
	}
}

// Another key or port would replace a resource in the state of 0.7.0.
func TestTheInventoryOfInitHasThePortsOfTheFormerCode(t *testing.T) {
	for _, regions := range []string{"eu-west-1", threeRegions, withStandby} {
		dir, cluster := awsDir(t, regions)
		m := openTofu(t, dir)
		got := fmt.Sprintf("%s; %s; %s; %s", m.listIngress("group", "eu-west-1/etcd"),
			m.listIngress("group", "eu-west-1/postgres"), m.listIngress("group", "eu-west-1/balancers"),
			m.listIngress("nlb", "eu-west-1"))
		if got != "2379 2380; 5432+ 8008 8432; 5000+ 5001+ 5002+ 5003+ 6432+ 7000+; 5000 5001 6432" {
			t.Errorf("%s: %s", regions, got)
		}
		wantStrings(t, m.listKeys("aws_lb_listener.main"), "eu-west-1:5000 eu-west-1:5001 eu-west-1:6432$",
			m.listKeys("aws_lb_target_group_attachment.main"), "lb1:5000 lb1:5001 lb1:6432 lb2:5000",
			m.argument("aws_s3_bucket.backups", "bucket"), cluster.Bucket("backups")+"$")
	}
}

func TestTheInfrastructureFollowsTheInventory(t *testing.T) {
	dir, cluster := awsDir(t, "eu-west-1")
	replaceIn(t, dir, awsServices, "pgbouncer:\n", "pgbouncer:\n  port: 6543\n")
	replaceIn(t, dir, awsServices, cluster.Bucket("backups"), "another")
	replaceIn(t, dir, "inventory/group_vars/all/cluster.yml", "balancers: 2", "balancers: 2, monitor: 1")
	addMonitor(t, dir)
	packInventory(t, dir)
	m := openTofu(t, dir)
	if m.plan(); m.unmet != nil {
		t.Error(m.unmet)
	}
	wantStrings(t, m.listIngress("nlb", "eu-west-1"), "5000 5001 6543$",
		m.listIngress("group", "eu-west-1/balancers"), "5003+ 6543+ 7000+ 9100 9127$",
		m.listIngress("group", "eu-west-1/postgres"), "8432 9100 9187$",
		m.listKeys("aws_lb_listener.main"), "eu-west-1:5001 eu-west-1:6543$",
		m.value("local.listeners").GetAttr("eu-west-1:6543").GetAttr("pooled").GoString(), "True",
		m.argument("database", "value"), "@db.orders.internal:6543/app",
		m.argument("aws_s3_bucket.backups", "bucket"), "another$",
		m.listKeys("aws_cloudwatch_metric_alarm.silent"), "db1 db2 db3 lb1 lb2 mon1$",
		m.value("local.cloud_config").GetAttr("mon1").GetAttr("ssh_authorized_keys").GoString(), awsKey+" managed-by-pgrun")
}

func addMonitor(t *testing.T, dir string) {
	t.Helper()
	replaceIn(t, dir, "cluster.auto.tfvars", "      lb1 =",
		"\n      mon1 = { zone = 0, groups = [\"monitor\"] }\n\n      lb1 =")
}

func TestAStandbyClusterHasItsOwnPorts(t *testing.T) {
	dir, _ := awsDir(t, withStandby)
	replaceIn(t, dir, "inventory/group_vars/standby/services.yml", "pki:", "pgbouncer: {port: 6543}\npki:")
	packInventory(t, dir)
	wantStrings(t, openTofu(t, dir).argument("database", "value"),
		"@eu-central-1.orders.internal:6543,eu-west-1.orders.internal:6432/")
}

func TestTheKeysOfTheFormerVariableWorkButCannotChange(t *testing.T) {
	dir, cluster := awsDir(t, "eu-west-1")
	replaceIn(t, dir, awsServices, awsKeys, "")
	settingVariable(`ssh_keys = ["alice", "bob"]`)(t, dir)
	settingVariable(`backup_bucket = "`+cluster.Bucket("backups")+`"`)(t, dir)
	packInventory(t, dir)
	account := openTofu(t, dir).apply()
	if unmet := planIn(t, dir, account).unmet; unmet != nil {
		t.Error(unmet)
	}
	replaceIn(t, dir, "cluster.auto.tfvars", `, "bob"`, "")
	wantStrings(t, strings.Join(planIn(t, dir, account).unmet, ""), "would go on working")
}
