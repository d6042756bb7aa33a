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
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/runner"
)

// loadResources configures Pacemaker's resources and waits until one balancer holds the virtual IPs. All balancers must
// already be set up.
//
// Bounded: one election of corosync.
func (r *Role) loadResources(ctx context.Context, t *runner.Target) error {
	if err := r.reloadCorosync(ctx, t); err != nil {
		return err
	}
	if err := t.Ensure(ctx, modules.Until{Name: "the balancers have a majority",
		Met: func(ctx context.Context, o modules.Reader) (string, error) {
			now, err := queryState(ctx, o)
			return now.whyNotQuorate(t.Host.Name), err
		}}); err != nil {
		return err
	}
	// Every balancer runs this step, and skips whatever another balancer has already configured.
	if err := t.Ensure(ctx, modules.Func{Name: "resources of the cluster",
		Find: func(ctx context.Context, o modules.Reader) (*modules.Change, error) {
			return r.diffCIB(ctx, o, t.View)
		}}, forgetFormerNodes(t.View)); err != nil {
		return err
	}
	return virtual.Verify(ctx, t)
}

// queryCIB returns the cluster's current configuration.
func queryCIB(ctx context.Context, r modules.Reader) (element, error) {
	return queryXML[element](ctx, r, "configuration", "cibadmin", "--query", "--scope", "configuration")
}

func queryXML[T element | clusterState](ctx context.Context, r modules.Reader, what string, argv ...string) (T, error) {
	var now T
	result, err := r.Query(ctx, modules.Command{Argv: argv})
	if err == nil {
		err = xml.Unmarshal(result.Stdout, &now)
	}
	if err != nil {
		return now, fmt.Errorf("cannot read the Pacemaker %s: %w", what, err)
	}
	return now, nil
}

// managesAddress reports whether the cluster has a resource for an address.
func (e element) managesAddress(a netip.Addr) bool {
	return e.attrValue("name") == "ip" && e.attrValue("value") == a.String() ||
		slices.ContainsFunc(e.Children, func(child element) bool { return child.managesAddress(a) })
}

// cibEdit is one change to the configuration.
type cibEdit struct {
	argv  []string
	input element
}

// diffCIB returns the change that makes the CIB match the pacemaker settings. It leaves alone the resources that pgrun
// does not manage.
func (r *Role) diffCIB(ctx context.Context, o modules.Reader, v *runner.View) (*modules.Change, error) {
	now, err := queryCIB(ctx, o)
	if err != nil {
		return nil, err
	}
	var edits []cibEdit
	var names []string
	add := func(name string, input element, argv ...string) {
		names, edits = append(names, name), append(edits, cibEdit{append([]string{"cibadmin", "--xml-pipe"}, argv...), input})
	}
	settings := r.clusterProperties()
	for _, pair := range settings.Children {
		if known, _ := now.findByID(pair.attrValue("id")); !known.isEqual(pair) {
			add("settings", newElement("crm_config", nil, settings), "--modify", "--allow-create", "--scope", "crm_config")
			break
		}
	}
	for _, wanted := range r.wantedResources(v) {
		switch known, there := now.findByID(wanted.attrValue("id")); {
		case !there: // --allow-create, since another balancer may have created it meanwhile
			add(wanted.attrValue("id"), newElement("resources", nil, wanted), "--modify", "--allow-create", "--scope",
				"resources")
		case !known.isEqual(wanted):
			add(wanted.attrValue("id"), wanted, "--replace", "--scope", "resources")
		}
	}
	for _, id := range r.staleFenceDevices(now, v) {
		add(id+" is no longer needed", newElement("primitive", []string{"id", id}), "--delete", "--scope", "resources")
	}
	if len(edits) == 0 {
		return nil, nil
	}
	return &modules.Change{
		Label:   modules.VerbUpdate.Of("Pacemaker's resources").Because(strings.Join(names, ", ")),
		Summary: "different: " + strings.Join(names, ", "),
		Apply: func(ctx context.Context, h modules.Host) error {
			return applyEdits(ctx, h, edits)
		},
	}, nil
}

// staleFenceDevices returns pgrun's fencing devices that no balancer needs any more.
func (r *Role) staleFenceDevices(now element, v *runner.View) []string {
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
		if id := e.attrValue("id"); e.attrValue("class") == "stonith" && strings.HasPrefix(id, deviceOf("")) && !needed[id] {
			list = append(list, id)
		}
	}
	return list
}

func applyEdits(ctx context.Context, h modules.Host, edits []cibEdit) error {
	for _, e := range edits {
		text, err := e.input.toXML()
		if err != nil {
			return err
		}
		if _, err := h.Exec(ctx, modules.Command{Argv: e.argv, Stdin: text}); err != nil {
			return fmt.Errorf("cannot change the Pacemaker configuration: %w", err)
		}
	}
	return nil
}

// element is an XML element of the cluster's configuration (CIB).
type element struct {
	XMLName  xml.Name
	Attrs    []xml.Attr `xml:",any,attr"`
	Children []element  `xml:",any"`
}

// newElement returns an element. attributes holds alternating names and values.
func newElement(name string, attributes []string, children ...element) element {
	e := element{XMLName: xml.Name{Local: name}, Children: children}
	for i := 0; i+1 < len(attributes); i += 2 {
		e.Attrs = append(e.Attrs, xml.Attr{Name: xml.Name{Local: attributes[i]}, Value: attributes[i+1]})
	}
	return e
}

func (e element) attrValue(name string) string {
	for _, a := range e.Attrs {
		if a.Name.Local == name {
			return a.Value
		}
	}
	return ""
}

// findByID returns the element with an id, at any depth.
func (e element) findByID(id string) (element, bool) {
	if e.attrValue("id") == id {
		return e, true
	}
	for _, child := range e.Children {
		if found, ok := child.findByID(id); ok {
			return found, true
		}
	}
	return element{}, false
}

// isEqual compares two elements, ignoring the order of attributes.
func (e element) isEqual(other element) bool {
	byName := func(a, b xml.Attr) int { return cmp.Compare(a.Name.Local, b.Name.Local) }
	return e.XMLName.Local == other.XMLName.Local &&
		slices.Equal(slices.SortedFunc(slices.Values(e.Attrs), byName),
			slices.SortedFunc(slices.Values(other.Attrs), byName)) &&
		slices.EqualFunc(e.Children, other.Children, element.isEqual)
}

func (e element) toXML() ([]byte, error) { return xml.MarshalIndent(e, "", "  ") }

const (
	group      = "balancer" // the resources that stay together on one host
	properties = "cib-bootstrap-options"
)

// clusterProperties returns the cluster-wide settings. Without a quorum, all resources stop.
func (r *Role) clusterProperties() element {
	return newPairSet("cluster_property_set", properties,
		"no-quorum-policy", "stop",
		"stonith-enabled", strconv.FormatBool(r.Fencing.Agent != ""),
	)
}

// wantedResources returns this host's fencing device and the resource group that contains the virtual IPs and HAProxy.
func (r *Role) wantedResources(v *runner.View) []element {
	members := make([]element, 0, len(r.VirtualIPs)+2)
	for i := range r.VirtualIPs {
		members = append(members, r.addressResource(i))
	}
	members = append(members,
		newPrimitive("haproxy", []string{"class", "ocf", "provider", "pgrun", "type", "haproxy"}, nil,
			newOperation("haproxy", "start", "0s", "20s"), newOperation("haproxy", "stop", "0s", "20s"),
			newOperation("haproxy", "monitor", "2s", "40s")),
		// One failure moves the group, and it does not move back when the host is healthy again, since each move closes
		// connections.
		newPairSet("meta_attributes", group+"-meta_attributes", "failure-timeout", "60s", "migration-threshold", "1",
			"resource-stickiness", "1000"))
	list := []element{newElement("group", []string{"id", group}, members...)}
	if r.Fencing.Agent != "" {
		list = append(list, r.fenceDevice(v.Host.Name))
	}
	return list
}

// addressResource returns the resource for the i-th virtual IP.
func (r *Role) addressResource(i int) element {
	id, a := "virtual_ip", r.VirtualIPs[i]
	if i > 0 {
		id += "_" + strconv.Itoa(i+1)
	}
	options := []string{"ip", a.String()}
	if r.Interface != "" {
		options = append(options, "nic", r.Interface)
	}
	if a.Is6() { // keep the host's own address as the source of its outgoing connections
		options = append(options, "preferred_lft", "0")
	}
	return newPrimitive(id, []string{"class", "ocf", "provider", "heartbeat", "type", "IPaddr2"}, options,
		newOperation(id, "start", "0s", "20s"), newOperation(id, "stop", "0s", "20s"), newOperation(id, "monitor", "10s",
			"20s"))
}

func deviceOf(host string) string { return "fence_" + host }

// fenceDevice returns the resource that powers a host off.
func (r *Role) fenceDevice(host string) element {
	options := []string{"pcmk_host_list", host}
	for _, name := range slices.Sorted(maps.Keys(r.Fencing.Options)) {
		options = append(options, name, r.Fencing.Options[name])
	}
	for _, name := range slices.Sorted(maps.Keys(r.Fencing.Secrets)) {
		options = append(options, name, r.Fencing.Secrets[name].Reveal())
	}
	id := deviceOf(host)
	return newPrimitive(id, []string{"class", "stonith", "type", r.Fencing.Agent}, options, newOperation(id, "monitor",
		"60s", "60s"))
}

func newPrimitive(id string, kind, options []string, operations ...element) element {
	var children []element
	if len(options) > 0 {
		children = append(children, newPairSet("instance_attributes", id+"-instance_attributes", options...))
	}
	return newElement("primitive", append([]string{"id", id}, kind...),
		append(children, newElement("operations", nil, operations...))...)
}

func newOperation(resource, name, interval, timeout string) element {
	return newElement("op", []string{"id", resource + "-" + name + "-interval-" + interval, "interval", interval, "name",
		name,
		"timeout", timeout})
}

// newPairSet returns a set of nvpair elements from alternating names and values.
func newPairSet(kind, id string, list ...string) element {
	set := newElement(kind, []string{"id", id})
	for i := 0; i+1 < len(list); i += 2 {
		set.Children = append(set.Children,
			newElement("nvpair", []string{"id", id + "-" + list[i], "name", list[i], "value", list[i+1]}))
	}
	return set
}
