package pacemaker_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/pacemaker"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// cib is the configuration that the members agree on.
type cib struct {
	settings, resources string
	edits               []string
}

func (c *cib) serve(h *fake.Host) {
	h.Answer(func(modules.Command) (string, error) {
		return "<configuration><crm_config>" + c.settings + "</crm_config><resources>" + c.resources + "</resources></configuration>", nil
	}, "cibadmin", "--query")
	h.Answer(func(command modules.Command) (string, error) {
		c.edits = append(c.edits, strings.Join(command.Argv, " ")+"\n"+string(command.Stdin)+"\n")
		text := outer.ReplaceAllString(string(command.Stdin), "")
		if strings.Contains(string(command.Stdin), "<crm_config>") {
			c.settings = text
		} else {
			c.resources += text
		}
		return "", nil
	}, "cibadmin", "--xml-pipe")
}

var outer = regexp.MustCompile(`</?(crm_config|resources)>`)

// setOnline makes crm_mon report these balancers as online.
func setOnline(h *fake.Host, quorum string, names ...string) {
	text := `<pacemaker-result><summary><current_dc present="true" with_quorum="` + quorum + `"/></summary><nodes>`
	for _, name := range names {
		text += `<node name="` + name + `" online="true" pending="false"/>`
	}
	if !slices.Contains(names, "lb3") {
		text += `<node name="lb3" online="false" pending="false"/>`
	}
	h.Say(text+`</nodes></pacemaker-result>`, "crm_mon", "--output-as", "xml")
}

func TestTheClusterIsConfiguredOnce(t *testing.T) {
	for name, section := range map[string]string{"unfenced": unfenced, "fenced": fenced} {
		c, h, now := newBalancers(section, section, section), newMachine(), &cib{}
		now.serve(h)
		setOnline(h, "true", "lb1", "lb2", "lb3")
		h.Serve("GET", "tcp://10.0.0.20:7000", 0, "")
		if steps, err := c.Apply(t, "lb1", "pacemaker", h, false); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		for range 2 {
			target, steps := c.Target(t, "lb1", "pacemaker", h, false)
			if err := c.Action(t, "lb1", "pacemaker", "verify").Do(t.Context(), target); err != nil {
				t.Fatalf("%s: %v\n%s", name, err, steps)
			}
		}
		roletest.Golden(t, name, strings.Join(now.edits, ""))
	}
}

// A fencing device that is no longer needed is removed; other resources are left alone.
func TestUnneededFenceDeviceIsRemoved(t *testing.T) {
	c, h, now := newBalancers(unfenced, unfenced, unfenced), newMachine(), &cib{}
	now.serve(h)
	setOnline(h, "true", "lb1", "lb2", "lb3")
	h.Serve("GET", "tcp://10.0.0.20:7000", 0, "")
	if steps, err := c.Apply(t, "lb1", "pacemaker", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	now.resources = `<primitive id="fence_lb9" class="stonith" type="fence_ipmilan"/><primitive id="mail" class="systemd" type="postfix"/>`
	target, steps := c.Target(t, "lb1", "pacemaker", h, false)
	if err := c.Action(t, "lb1", "pacemaker", "verify").Do(t.Context(), target); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	all := strings.Join(now.edits, "")
	if !strings.Contains(all, "cibadmin --xml-pipe --delete --scope resources\n<primitive id=\"fence_lb9\">") || strings.Contains(all, "mail") {
		t.Errorf("%s", all)
	}
}

// A balancer may be interrupted only if a majority remains without it.
func TestInterruptionNeedsASpareMajority(t *testing.T) {
	for _, c := range []struct {
		quorum string
		online []string
		want   string
	}{
		{"true", []string{"lb1", "lb2", "lb3"}, ""},
		{"true", []string{"lb1", "lb2"},
			"only 2 of 3 balancers are online (lb1, lb2): if one more fails, no balancer will hold the virtual IPs"},
		{"true", []string{"lb2", "lb3"}, "lb1 does not take part in the cluster"},
		{"false", []string{"lb1"}, "the balancers have no majority, so none has the addresses (online: lb1)"},
	} {
		inventory, h := newBalancers(unfenced, unfenced, unfenced), newMachine()
		setOnline(h, c.quorum, c.online...)
		h.Serve("GET", "tcp://10.0.0.20:7000", 0, "")
		err := inventory.Action(t, "lb1", "pacemaker", "restart").Gate(t.Context(), inventory.Observer(t, "lb1", "pacemaker", h))
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.HasPrefix(err.Error(), c.want)) {
			t.Errorf("%v: %v, want %q", c.online, err, c.want)
		}
	}
}

func TestAddressesThatCannotBeHadAreRefused(t *testing.T) {
	moved := `<nvpair id="virtual_ip-instance_attributes-ip" name="ip" value="10.0.0.20"/>`
	for name, c := range map[string]struct {
		section, resources string
		addresses          []string
		keepalived         string
		want               string
	}{
		"free":       {section: unfenced},
		"moved here": {section: unfenced, addresses: []string{"10.0.0.20"}, resources: moved},
		"own": {section: unfenced, addresses: []string{"10.0.0.20"},
			want: "10.0.0.20 is already an address of lb1, but was not assigned by pacemaker"},
		"nowhere": {section: strings.Replace(unfenced, "10.0.0.20", "10.9.0.20", 1),
			want: "10.9.0.20 is in none of the networks of lb1 (10.0.0.0/24)"},
		"keepalived": {section: unfenced, keepalived: "active", want: "keepalived still runs on lb1 and manages virtual " +
			"IPs, which would conflict with pacemaker"},
		"stopped": {section: unfenced, keepalived: "inactive"},
	} {
		inventory, h := newBalancers(c.section, c.section, c.section), newMachine(c.addresses...)
		(&cib{resources: c.resources}).serve(h)
		if c.keepalived != "" {
			h.Put("/etc/keepalived/keepalived.conf", "script \"/etc/keepalived/check\"\n")
			h.SetUnit(modules.Unit{Name: "keepalived.service", LoadState: "loaded", ActiveState: c.keepalived})
		}
		target, _ := inventory.Target(t, "lb1", pacemaker.Name, h, false)
		err := inventory.Action(t, "lb1", pacemaker.Name, "check").Do(t.Context(), target)
		if c.want == "" && err != nil || c.want != "" && (!runner.IsRefused(err) || !strings.HasPrefix(err.Error(), c.want)) {
			t.Errorf("%s: %v", name, err)
		}
		if h.Log() != "" {
			t.Errorf("%s: looking did\n%s", name, h.Log())
		}
	}
}
