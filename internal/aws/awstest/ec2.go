package awstest

import (
	"cmp"
	"fmt"
	"html"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Account is the ID of the account that owns the instances.
const Account = "123456789012"

// Instance is a fake EC2 instance.
type Instance struct {
	ID       string
	Region   string    // default: eu-west-1
	State    string    // default: running
	Address  string    // private address; omitted once the instance is terminated
	Launched time.Time // default: the time of the first Put
	Tags     map[string]string
	XML      string // further fields
}

// Fault describes a simulated EC2 failure.
type Fault struct {
	Region string // "": all regions
	ByID   bool   // only calls that name an instance
	Times  int    // how many calls fail; 0 means all, until Fail is called again
	Hang   bool   // never respond
	Status int
	Code   string
}

// EC2 serves DescribeInstances, DescribeRegions, and the IMDSv2 token and identity document. The zero value has no
// instances. Pass it to Serve; its methods may be called while it is serving.
type EC2 struct {
	// Paged returns each instance on its own page, preceded by an empty page.
	Paged bool
	// Tacit returns an empty list instead of an error for an unknown ID.
	Tacit bool

	mu        sync.Mutex
	instances []Instance
	self      string
	fault     Fault
	calls     []url.Values
}

// Put adds instances, or replaces those with the same IDs.
func (e *EC2) Put(instances ...Instance) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, i := range instances {
		i.Region, i.State, i.Tags = cmp.Or(i.Region, "eu-west-1"), cmp.Or(i.State, "running"), maps.Clone(i.Tags)
		at := e.indexOf(i.ID)
		if at < 0 {
			at, e.instances = len(e.instances), append(e.instances, Instance{Launched: time.Now()})
		}
		i.Launched = cmp.Or(i.Launched, e.instances[at].Launched)
		e.instances[at] = i
	}
}

// Change modifies the instance with the given ID.
func (e *EC2) Change(id string, change func(*Instance)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	change(&e.instances[e.indexOf(id)])
}

// SetState sets the state of an instance.
func (e *EC2) SetState(id, state string) { e.Change(id, func(i *Instance) { i.State = state }) }

// Purge removes an instance, as EC2 does an hour after termination.
func (e *EC2) Purge(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.instances = slices.DeleteFunc(e.instances, func(i Instance) bool { return i.ID == id })
}

// RunOn sets the instance that the metadata service describes.
func (e *EC2) RunOn(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.self = id
}

// Fail makes later EC2 calls fail as described by f. The zero value clears the fault.
func (e *EC2) Fail(f Fault) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.fault = f
}

// Calls returns the form parameters of all EC2 calls so far.
func (e *EC2) Calls() []url.Values {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.calls)
}

func (e *EC2) indexOf(id string) int {
	return slices.IndexFunc(e.instances, func(i Instance) bool { return i.ID == id })
}

func (e *EC2) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.URL.Path, "/latest/") {
		e.serveMetadata(w, r)
		return
	}
	scope := strings.Split(r.Header.Get("Authorization"), "/") // key/day/region/service/...
	if r.ParseForm() != nil || len(scope) < 4 {
		writeError(w, http.StatusUnauthorized, "AuthFailure")
		return
	}
	switch fault := e.recordCall(scope[2], r.Form); {
	case fault.Hang:
		<-r.Context().Done()
	case fault.Status != 0:
		writeError(w, fault.Status, fault.Code)
	case r.Form.Get("Action") == "DescribeRegions":
		e.serveRegions(w)
	case r.Form.Get("Action") == "DescribeInstances":
		e.serveInstances(w, scope[2], r.Form)
	default:
		writeError(w, http.StatusBadRequest, "InvalidAction")
	}
}

// recordCall records a call and returns the fault that applies to it.
func (e *EC2) recordCall(region string, form url.Values) Fault {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.calls = append(e.calls, form)
	fault := e.fault
	if cmp.Or(fault.Region, region) != region || fault.ByID && !form.Has("InstanceId.1") {
		return Fault{}
	}
	if e.fault.Times--; e.fault.Times == 0 {
		e.fault = Fault{}
	}
	return fault
}

func writeError(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Response><Errors><Error><Code>%s</Code><Message>refused</Message></Error></Errors></Response>", code)
}

func (e *EC2) serveMetadata(w http.ResponseWriter, r *http.Request) {
	const token, lifetime = "token", "X-Aws-Ec2-Metadata-Token-Ttl-Seconds"
	e.mu.Lock()
	defer e.mu.Unlock()
	switch at := e.indexOf(e.self); {
	case r.Method == http.MethodPut && r.URL.Path == "/latest/api/token":
		w.Header().Set(lifetime, r.Header.Get(lifetime))
		fmt.Fprint(w, token)
	case r.Header.Get("X-Aws-Ec2-Metadata-Token") != token:
		w.WriteHeader(http.StatusUnauthorized)
	case at >= 0 && r.URL.Path == "/latest/dynamic/instance-identity/document":
		i := e.instances[at]
		fmt.Fprintf(w, `{"instanceId":%q,"region":%q,"accountId":%q,"privateIp":%q}`, i.ID, i.Region, Account, i.Address)
	default:
		http.NotFound(w, r)
	}
}

// serveRegions lists the regions that have instances.
func (e *EC2) serveRegions(w http.ResponseWriter) {
	e.mu.Lock()
	defer e.mu.Unlock()
	regions := map[string]bool{}
	for _, i := range e.instances {
		regions["<item><regionName>"+i.Region+"</regionName></item>"] = true
	}
	fmt.Fprintf(w, "<DescribeRegionsResponse><regionInfo>%s</regionInfo></DescribeRegionsResponse>",
		strings.Join(slices.Sorted(maps.Keys(regions)), ""))
}

func (e *EC2) serveInstances(w http.ResponseWriter, region string, form url.Values) {
	e.mu.Lock()
	defer e.mu.Unlock()
	var items []string
	id := form.Get("InstanceId.1")
	for _, i := range e.instances {
		if i.Region == region && cmp.Or(id, i.ID) == i.ID && i.matchesFilters(form) {
			items = append(items, i.reservationXML())
		}
	}
	if id != "" && len(items) == 0 && !e.Tacit {
		writeError(w, http.StatusBadRequest, "InvalidInstanceID.NotFound")
		return
	}
	next := ""
	if e.Paged && len(items) > 0 {
		page, _ := strconv.Atoi(form.Get("NextToken")) // the first page has none
		if page+1 < 2*len(items) {
			next = fmt.Sprintf("<nextToken>%d</nextToken>", page+1)
		}
		items = items[min(page/2, len(items)):min(page/2+page%2, len(items))]
	}
	fmt.Fprintf(w, `<DescribeInstancesResponse xmlns="http://ec2.amazonaws.com/doc/2016-11-15/">`+
		"<reservationSet>%s</reservationSet>%s</DescribeInstancesResponse>", strings.Join(items, ""), next)
}

// matchesFilters supports the filters tag:KEY, instance-id and instance-state-name.
func (i Instance) matchesFilters(form url.Values) bool {
	has := map[string]string{"instance-id": i.ID, "instance-state-name": i.State}
	for key, value := range i.Tags {
		has["tag:"+key] = value
	}
	for f := 1; form.Has(fmt.Sprintf("Filter.%d.Name", f)); f++ {
		value, known := has[form.Get(fmt.Sprintf("Filter.%d.Name", f))]
		passes := false
		for v := 1; form.Has(fmt.Sprintf("Filter.%d.Value.%d", f, v)); v++ {
			matches, _ := path.Match(form.Get(fmt.Sprintf("Filter.%d.Value.%d", f, v)), value)
			passes = passes || matches
		}
		if !known || !passes {
			return false
		}
	}
	return true
}

func (i Instance) reservationXML() string {
	fields := i.XML
	if i.Address != "" && i.State != "terminated" {
		fields += fmt.Sprintf("<privateIpAddress>%s</privateIpAddress><privateDnsName>ip-%s.%s.compute.internal"+
			"</privateDnsName>", i.Address, strings.ReplaceAll(i.Address, ".", "-"), i.Region)
	}
	fields += "<tagSet>"
	for _, key := range slices.Sorted(maps.Keys(i.Tags)) {
		fields += fmt.Sprintf("<item><key>%s</key><value>%s</value></item>",
			html.EscapeString(key), html.EscapeString(i.Tags[key]))
	}
	return fmt.Sprintf("<item><reservationId>r-1</reservationId><ownerId>%s</ownerId><instancesSet><item>"+
		"<instanceId>%s</instanceId><instanceState><name>%s</name></instanceState><launchTime>%s</launchTime>"+
		"<placement><availabilityZone>%sa</availabilityZone></placement>%s</tagSet></item></instancesSet></item>",
		Account, i.ID, i.State, i.Launched.UTC().Format("2006-01-02T15:04:05.000Z"), i.Region, fields)
}
