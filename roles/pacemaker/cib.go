package pacemaker

import (
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/virtual"
	"github.com/pgrun/pgrun/runner"
)

// load is the action verify: when all balancers have applied their part, it gives the cluster
// its resources, and waits until one balancer has the addresses. Every balancer compares, and
// finds what another has already written.
func (r *Role) load(ctx context.Context, t *runner.Target) error {
	if err := r.reread(ctx, t); err != nil {
		return err
	}
	if err := t.Ensure(ctx, modules.Until{Name: "the balancers have a majority",
		Met: func(ctx context.Context, o modules.Reader) (string, error) {
			now, err := ask(ctx, o)
			return now.missing(t.Host.Name), err
		}}); err != nil {
		return err
	}
	if err := t.Ensure(ctx, modules.Func{Name: "resources of the cluster",
		Find: func(ctx context.Context, o modules.Reader) (*modules.Change, error) {
			return r.differences(ctx, o, t.View)
		}}); err != nil {
		return err
	}
	return virtual.Verify(ctx, t)
}

// configuration returns what the cluster does at present.
func configuration(ctx context.Context, r modules.Reader) (element, error) {
	var now element
	result, err := r.Query(ctx, modules.Command{Argv: []string{"cibadmin", "--query", "--scope", "configuration"}})
	if err == nil {
		err = xml.Unmarshal(result.Stdout, &now)
	}
	if err != nil {
		return now, fmt.Errorf("configuration of the cluster: %w", err)
	}
	return now, nil
}

// moves reports whether the cluster moves an address.
func (e element) moves(a netip.Addr) bool {
	return e.attribute("name") == "ip" && e.attribute("value") == a.String() ||
		slices.ContainsFunc(e.Children, func(child element) bool { return child.moves(a) })
}

// edit is one change of the configuration.
type edit struct {
	argv  []string
	input element
}

// differences returns the change to what the section describes. Resources of others stay.
func (r *Role) differences(ctx context.Context, o modules.Reader, v *runner.View) (*modules.Change, error) {
	now, err := configuration(ctx, o)
	if err != nil {
		return nil, err
	}
	var edits []edit
	var names []string
	add := func(name string, input element, argv ...string) {
		names, edits = append(names, name), append(edits, edit{append([]string{"cibadmin", "--xml-pipe"}, argv...), input})
	}
	settings := r.settings()
	for _, pair := range settings.Children {
		if known, _ := now.find(pair.attribute("id")); !known.equal(pair) {
			add("settings", tag("crm_config", nil, settings), "--modify", "--allow-create", "--scope", "crm_config")
			break
		}
	}
	for _, wanted := range r.resources(v) {
		switch known, there := now.find(wanted.attribute("id")); {
		case !there: // by now another balancer may have made it
			add(wanted.attribute("id"), tag("resources", nil, wanted), "--modify", "--allow-create", "--scope", "resources")
		case !known.equal(wanted):
			add(wanted.attribute("id"), wanted, "--replace", "--scope", "resources")
		}
	}
	for _, id := range r.former(now, v) {
		add(id+" is no longer needed", tag("primitive", []string{"id", id}), "--delete", "--scope", "resources")
	}
	if len(edits) == 0 {
		return nil, nil
	}
	return &modules.Change{Summary: "different: " + strings.Join(names, ", "),
		Apply: func(ctx context.Context, h modules.Host) error {
			return write(ctx, h, edits)
		}}, nil
}

// former returns the fencing devices of pgrun's whose balancer no longer needs one.
func (r *Role) former(now element, v *runner.View) []string {
	needed := map[string]bool{}
	for _, b := range v.Group("balancers") {
		needed[deviceOf(b.Name)] = b.Name != v.Host.Name || r.Fencing.Agent != ""
	}
	var list []string
	resources := slices.IndexFunc(now.Children, func(e element) bool { return e.XMLName.Local == "resources" })
	if resources < 0 {
		return nil
	}
	for _, e := range now.Children[resources].Children {
		if id := e.attribute("id"); e.attribute("class") == "stonith" && strings.HasPrefix(id, deviceOf("")) && !needed[id] {
			list = append(list, id)
		}
	}
	return list
}

func write(ctx context.Context, h modules.Host, edits []edit) error {
	for _, e := range edits {
		text, err := e.input.text()
		if err != nil {
			return err
		}
		if _, err := h.Exec(ctx, modules.Command{Argv: e.argv, Stdin: text}); err != nil {
			return fmt.Errorf("changing the configuration of the cluster: %w", err)
		}
	}
	return nil
}

// element is a part of the cluster's configuration, which is XML.
type element struct {
	XMLName  xml.Name
	Attrs    []xml.Attr `xml:",any,attr"`
	Children []element  `xml:",any"`
}

// tag returns an element. attributes are names and values in turn.
func tag(name string, attributes []string, children ...element) element {
	e := element{XMLName: xml.Name{Local: name}, Children: children}
	for i := 0; i+1 < len(attributes); i += 2 {
		e.Attrs = append(e.Attrs, xml.Attr{Name: xml.Name{Local: attributes[i]}, Value: attributes[i+1]})
	}
	return e
}

func (e element) attribute(name string) string {
	for _, a := range e.Attrs {
		if a.Name.Local == name {
			return a.Value
		}
	}
	return ""
}

// find returns the element with an id, at any depth.
func (e element) find(id string) (element, bool) {
	if e.attribute("id") == id {
		return e, true
	}
	for _, child := range e.Children {
		if found, ok := child.find(id); ok {
			return found, true
		}
	}
	return element{}, false
}

// equal compares all but the order of attributes.
func (e element) equal(other element) bool {
	byName := func(a, b xml.Attr) int { return cmp.Compare(a.Name.Local, b.Name.Local) }
	return e.XMLName.Local == other.XMLName.Local &&
		slices.Equal(slices.SortedFunc(slices.Values(e.Attrs), byName),
			slices.SortedFunc(slices.Values(other.Attrs), byName)) &&
		slices.EqualFunc(e.Children, other.Children, element.equal)
}

func (e element) text() ([]byte, error) { return xml.MarshalIndent(e, "", "  ") }

const (
	group      = "balancer" // the resources that are on one host together
	properties = "cib-bootstrap-options"
)

// settings are those of the whole cluster. Where there is no majority, all resources stop.
func (r *Role) settings() element {
	return pairs("cluster_property_set", properties,
		"no-quorum-policy", "stop",
		"stonith-enabled", strconv.FormatBool(r.Fencing.Agent != ""),
	)
}

// resources are the group with the addresses and HAProxy, and the device that switches this
// host off.
func (r *Role) resources(v *runner.View) []element {
	members := make([]element, 0, len(r.VirtualIPs)+2)
	for i := range r.VirtualIPs {
		members = append(members, r.address(i))
	}
	members = append(members,
		primitive("haproxy", []string{"class", "ocf", "provider", "pgrun", "type", "haproxy"}, nil,
			op("haproxy", "start", "0s", "20s"), op("haproxy", "stop", "0s", "20s"), op("haproxy", "monitor", "2s", "40s")),
		// One failure moves the group, and it stays where it is when the host is well again:
		// each move ends connections.
		pairs("meta_attributes", group+"-meta_attributes", "failure-timeout", "60s", "migration-threshold", "1",
			"resource-stickiness", "1000"))
	list := []element{tag("group", []string{"id", group}, members...)}
	if r.Fencing.Agent != "" {
		list = append(list, r.device(v.Host.Name))
	}
	return list
}

// address is the resource of an address.
func (r *Role) address(i int) element {
	id, a := "virtual_ip", r.VirtualIPs[i]
	if i > 0 {
		id += "_" + strconv.Itoa(i+1)
	}
	options := []string{"ip", a.String()}
	if r.Interface != "" {
		options = append(options, "nic", r.Interface)
	}
	if a.Is6() { // the host's own connections come from its own address
		options = append(options, "preferred_lft", "0")
	}
	return primitive(id, []string{"class", "ocf", "provider", "heartbeat", "type", "IPaddr2"}, options,
		op(id, "start", "0s", "20s"), op(id, "stop", "0s", "20s"), op(id, "monitor", "10s", "20s"))
}

func deviceOf(host string) string { return "fence_" + host }

// device is the one that switches a host off.
func (r *Role) device(host string) element {
	options := []string{"pcmk_host_list", host}
	for _, name := range slices.Sorted(maps.Keys(r.Fencing.Options)) {
		options = append(options, name, r.Fencing.Options[name])
	}
	for _, name := range slices.Sorted(maps.Keys(r.Fencing.Secrets)) {
		options = append(options, name, r.Fencing.Secrets[name].Reveal())
	}
	id := deviceOf(host)
	return primitive(id, []string{"class", "stonith", "type", r.Fencing.Agent}, options, op(id, "monitor", "60s", "60s"))
}

func primitive(id string, kind, options []string, operations ...element) element {
	var children []element
	if len(options) > 0 {
		children = append(children, pairs("instance_attributes", id+"-instance_attributes", options...))
	}
	return tag("primitive", append([]string{"id", id}, kind...),
		append(children, tag("operations", nil, operations...))...)
}

func op(resource, name, interval, timeout string) element {
	return tag("op", []string{"id", resource + "-" + name + "-interval-" + interval, "interval", interval, "name", name,
		"timeout", timeout})
}

// pairs is a list of names and values, as the cluster writes it.
func pairs(kind, id string, list ...string) element {
	set := tag(kind, []string{"id", id})
	for i := 0; i+1 < len(list); i += 2 {
		set.Children = append(set.Children,
			tag("nvpair", []string{"id", id + "-" + list[i], "name", list[i], "value", list[i+1]}))
	}
	return set
}
