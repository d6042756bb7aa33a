package commands

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
)

// setup gathers facts. It takes milliseconds, so every subset gets all of them.
type setup struct {
	Subset  []string `param:"gather_subset"`
	Filter  []string `param:"filter"`
	Timeout int      `param:"gather_timeout"`
}

// facts are those of a host, without their prefix.
type facts struct {
	object
	call *module.Call
	read func(name string) string // "" for what cannot be read
	has  func(name string) bool
}

func (m *setup) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	f := facts{newObject(), c, func(name string) string {
		text, _ := c.Host.ReadFile(ctx, name, 16<<20)
		return strings.TrimSpace(string(text))
	}, func(name string) bool {
		_, err := c.Host.Lstat(ctx, name)
		return err == nil
	}}
	for _, gather := range []func(){
		f.distribution, f.system, f.names, f.user, f.virtualization, f.processors, f.memory, f.network, f.resolver,
	} {
		gather()
	}
	f.mounts(seconds(cmp.Or(m.Timeout, 10)))
	f.clock(time.Now())
	kept := newObject()
	for key, n := range value.Pairs(f.Node) {
		if len(m.Filter) == 0 || slices.ContainsFunc(m.Filter, func(pattern string) bool {
			matches, _ := path.Match(strings.TrimPrefix(pattern, "ansible_"), key.Value)
			whole, _ := path.Match(pattern, "ansible_"+key.Value)
			return matches || whole
		}) {
			kept.set("ansible_"+key.Value, n)
		}
	}
	return &struct {
		module.Result
		Facts value.Data `json:"ansible_facts"`
	}{Facts: value.Data{Node: kept.Node}}, nil
}

// table reads the lines of a file as names and values.
func (f facts) table(name, between string) map[string]string {
	found := map[string]string{}
	for line := range strings.Lines(f.read(name)) {
		key, text, _ := strings.Cut(line, between)
		found[strings.TrimSpace(key)] = strings.Trim(text, " \t\n\"'")
	}
	return found
}

// leading returns the whole number at the beginning of a text, or 0.
func leading(text string) (number int) {
	_, _ = fmt.Sscanf(text, "%d", &number)
	return number
}

func (f facts) distribution() {
	release := f.table("/etc/os-release", "=")
	id, version := release["ID"], cmp.Or(release["VERSION_ID"], "NA")
	if id == "" {
		return
	}
	if point := f.read("/etc/debian_version"); id == "debian" && strings.HasPrefix(point, version+".") {
		f.text("distribution_minor_version", point[len(version)+1:])
		version = point
	}
	name := cmp.Or(map[string]string{"rhel": "RedHat", "centos": "CentOS", "almalinux": "AlmaLinux"}[id],
		strings.ToUpper(id[:1])+id[1:])
	family, manager := name, "unknown"
	switch like := id + " " + release["ID_LIKE"]; {
	case strings.Contains(like, "debian"), strings.Contains(like, "ubuntu"):
		family, manager = "Debian", "apt"
	case strings.Contains(like, "fedora"), strings.Contains(like, "rhel"):
		family, manager = "RedHat", "dnf"
	}
	major, _, _ := strings.Cut(version, ".")
	codename := cmp.Or(release["VERSION_CODENAME"], "NA")
	f.text("distribution", name).text("distribution_version", version).text("distribution_major_version", major).
		text("distribution_release", codename).text("distribution_file_variety", family).
		text("distribution_file_path", "/etc/os-release").set("distribution_file_parsed", value.Bool(true)).
		text("os_family", family).text("pkg_mgr", manager)
	f.below("lsb").text("id", name).text("description", release["PRETTY_NAME"]).text("codename", codename).
		text("release", release["VERSION_ID"]).text("major_release", major)
}

func (f facts) system() {
	// The worker is built for the machine that it runs on.
	machine := cmp.Or(map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[runtime.GOARCH], runtime.GOARCH)
	f.set("fips", value.Bool(leading(f.read("/proc/sys/crypto/fips_enabled")) == 1))
	f.text("architecture", machine).text("machine", machine).text("userspace_bits", strconv.Itoa(strconv.IntSize)).
		text("system", strings.ToUpper(runtime.GOOS[:1])+runtime.GOOS[1:]).
		known("kernel", f.read("/proc/sys/kernel/osrelease")).known("kernel_version", f.read("/proc/sys/kernel/version")).
		known("machine_id", f.read("/etc/machine-id")).known("service_mgr", f.read("/proc/1/comm"))
	if f.has("/run/systemd/system") {
		f.text("service_mgr", "systemd")
	}
	if uptime := f.read("/proc/uptime"); uptime != "" {
		f.number("uptime_seconds", leading(uptime))
	}
	selinux := f.below("selinux").text("status", "disabled")
	if mode := map[string]string{"0": "permissive", "1": "enforcing"}[f.read("/sys/fs/selinux/enforce")]; mode != "" {
		selinux.text("status", "enabled").text("mode", mode)
	}
}

// names takes the full name from /etc/hosts: DNS may take seconds.
func (f facts) names() {
	node := f.read("/proc/sys/kernel/hostname")
	if node == "" {
		return
	}
	full := node
	for line := range strings.Lines(f.read("/etc/hosts")) {
		line, _, _ = strings.Cut(line, "#")
		if names := strings.Fields(line); slices.Contains(names, node) && len(names) > 1 {
			dotted := slices.IndexFunc(names[1:], func(name string) bool { return strings.Contains(name, ".") })
			full = names[1+max(dotted, 0)]
			break
		}
	}
	short, _, _ := strings.Cut(node, ".")
	_, domain, _ := strings.Cut(full, ".")
	f.text("hostname", short).text("nodename", node).text("fqdn", full).text("domain", domain)
}

func (f facts) user() {
	u := f.call.User
	f.text("user_id", u.Name).number("user_uid", u.UID).number("user_gid", u.GID).
		text("user_dir", u.Home).text("user_shell", u.Shell).
		number("effective_user_id", u.UID).number("effective_group_id", u.GID)
	env, all := f.below("env"), environment(f.call)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		env.text(name, all[name])
	}
}

func (f facts) virtualization() {
	vendor, product := f.read("/sys/class/dmi/id/sys_vendor"), f.read("/sys/class/dmi/id/product_name")
	f.known("system_vendor", vendor).known("product_name", product)
	kind := f.read("/run/systemd/container")
	if f.has("/.dockerenv") {
		kind = cmp.Or(kind, "docker")
	}
	for _, sign := range [][2]string{
		{"KVM", "kvm"}, {"QEMU", "kvm"}, {"Amazon EC2", "kvm"}, {"Google", "kvm"}, {"DigitalOcean", "kvm"},
		{"Hetzner", "kvm"}, {"OpenStack", "openstack"}, {"VMware", "VMware"}, {"Xen", "xen"},
		{"VirtualBox", "virtualbox"}, {"Virtual Machine", "VirtualPC"},
	} {
		if strings.Contains(vendor+" "+product, sign[0]) {
			kind = cmp.Or(kind, sign[1])
		}
	}
	if kind != "" {
		f.text("virtualization_type", kind).text("virtualization_role", "guest")
	} else if f.has("/proc/1") {
		f.text("virtualization_type", "NA").text("virtualization_role", "NA")
	}
}

// clock writes the time. As in Ansible, the numbers are texts.
func (f facts) clock(now time.Time) {
	o := f.below("date_time")
	for _, part := range [][2]string{
		{"year", "2006"}, {"month", "01"}, {"day", "02"}, {"hour", "15"}, {"minute", "04"}, {"second", "05"},
		{"weekday", "Monday"}, {"date", time.DateOnly}, {"time", time.TimeOnly}, {"tz", "MST"}, {"tz_offset", "-0700"},
		{"iso8601_basic_short", "20060102T150405"},
	} {
		o.text(part[0], now.Format(part[1]))
	}
	epoch, sinceMonday := strconv.FormatInt(now.Unix(), 10), (int(now.Weekday())+6)%7
	o.text("epoch", epoch).text("epoch_int", epoch).text("weekday_number", strconv.Itoa(int(now.Weekday()))).
		text("weeknumber", fmt.Sprintf("%02d", (now.YearDay()+6-sinceMonday)/7)).
		text("iso8601", now.UTC().Format(time.RFC3339)).
		text("iso8601_micro", now.UTC().Format("2006-01-02T15:04:05.000000Z")).
		text("iso8601_basic", strings.ReplaceAll(now.Format("20060102T150405.000000"), ".", ""))
}
