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

// setup gathers facts. That takes only milliseconds, so it ignores gather_subset and gathers all of them.
type setup struct {
	Subset  []string `param:"gather_subset"`
	Filter  []string `param:"filter"`
	Timeout int      `param:"gather_timeout"`
}

// facts holds the facts of a host, without the ansible_ prefix.
type facts struct {
	object
	call *module.Call
	read func(name string) string // returns "" on error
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
		f.gatherDistribution, f.gatherSystem, f.gatherHostnames, f.gatherUser, f.gatherVirtualization, f.gatherProcessors,
		f.gatherMemory, f.gatherFirmware, f.gatherKernel, f.gatherIdentities, f.gatherNetwork, f.gatherDNS,
	} {
		gather()
	}
	f.gatherMounts(ctx, toDuration(cmp.Or(m.Timeout, 10)))
	f.gatherDateTime(time.Now())
	f.gatherPython(ctx)
	f.gatherSystemd(ctx)
	f.set("local", readLocalFacts(ctx, c))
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

// readTable parses the lines of a file as names and values.
func (f facts) readTable(name, between string) map[string]string {
	found := map[string]string{}
	for line := range strings.Lines(f.read(name)) {
		key, text, _ := strings.Cut(line, between)
		found[strings.TrimSpace(key)] = strings.Trim(text, " \t\n\"'")
	}
	return found
}

// leadingInt returns the integer at the start of a string, or 0.
func leadingInt(text string) (number int) {
	_, _ = fmt.Sscanf(text, "%d", &number)
	return number
}

func (f facts) gatherDistribution() {
	release := f.readTable("/etc/os-release", "=")
	id, version := release["ID"], cmp.Or(release["VERSION_ID"], "NA")
	if id == "" {
		return
	}
	if point := f.read("/etc/debian_version"); id == "debian" && strings.HasPrefix(point, version+".") {
		f.setString("distribution_minor_version", point[len(version)+1:])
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
	f.setString("distribution", name).setString("distribution_version", version).setString("distribution_major_version",
		major).
		setString("distribution_release", codename).setString("distribution_file_variety", family).
		setString("distribution_file_path", "/etc/os-release").set("distribution_file_parsed", value.Bool(true)).
		setString("os_family", family).setString("pkg_mgr", manager)
	f.addObject("lsb").setString("id", name).setString("description", release["PRETTY_NAME"]).setString("codename",
		codename).
		setString("release", release["VERSION_ID"]).setString("major_release", major)
}

func (f facts) gatherSystem() {
	// The worker binary matches the host's architecture, so GOARCH identifies it.
	machine := cmp.Or(map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[runtime.GOARCH], runtime.GOARCH)
	f.set("fips", value.Bool(leadingInt(f.read("/proc/sys/crypto/fips_enabled")) == 1))
	f.setString("architecture", machine).setString("machine", machine).setString("userspace_bits",
		strconv.Itoa(strconv.IntSize)).
		setString("system", strings.ToUpper(runtime.GOOS[:1])+runtime.GOOS[1:]).
		setNonEmpty("kernel", f.read("/proc/sys/kernel/osrelease")).setNonEmpty("kernel_version",
		f.read("/proc/sys/kernel/version")).
		setNonEmpty("machine_id", f.read("/etc/machine-id")).setNonEmpty("service_mgr", f.read("/proc/1/comm"))
	if machine == "x86_64" { // Ansible has it on no other
		f.setString("userspace_architecture", machine)
	}
	if f.has("/run/systemd/system") {
		f.setString("service_mgr", "systemd")
	}
	if uptime := f.read("/proc/uptime"); uptime != "" {
		f.setInt("uptime_seconds", leadingInt(uptime))
	}
	selinux := f.addObject("selinux").setString("status", "disabled")
	if mode := map[string]string{"0": "permissive", "1": "enforcing"}[f.read("/sys/fs/selinux/enforce")]; mode != "" {
		selinux.setString("status", "enabled").setString("mode", mode)
	}
}

func (f facts) gatherHostnames() {
	node := f.read("/proc/sys/kernel/hostname")
	if node == "" {
		return
	}
	names := module.FindHostnames(node, f.read("/etc/hosts"))
	f.setString("hostname", names.Short).setString("nodename", node)
	f.setString("fqdn", names.Full).setString("domain", names.Domain)
}

func (f facts) gatherUser() {
	u := f.call.User
	f.setString("user_id", u.Name).setInt("user_uid", u.UID).setInt("user_gid", u.GID).
		setString("user_dir", u.Home).setString("user_shell", u.Shell).
		setInt("effective_user_id", u.UID).setInt("effective_group_id", u.GID).
		setInt("real_user_id", u.UID).setInt("real_group_id", u.GID)
	if fields := strings.Split(f.readTable("/etc/passwd", ":")[u.Name], ":"); len(fields) > 3 {
		f.setString("user_gecos", fields[3])
	}
	env, all := f.addObject("env"), f.call.Environment()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		env.setString(name, all[name])
	}
}

// gatherDateTime sets the date_time fact. As in Ansible, its numbers are strings.
func (f facts) gatherDateTime(now time.Time) {
	o := f.addObject("date_time")
	for _, part := range [][2]string{
		{"year", "2006"}, {"month", "01"}, {"day", "02"}, {"hour", "15"}, {"minute", "04"}, {"second", "05"},
		{"weekday", "Monday"}, {"date", time.DateOnly}, {"time", time.TimeOnly}, {"tz", "MST"}, {"tz_offset", "-0700"},
		{"iso8601_basic_short", "20060102T150405"},
	} {
		o.setString(part[0], now.Format(part[1]))
	}
	epoch, sinceMonday := strconv.FormatInt(now.Unix(), 10), (int(now.Weekday())+6)%7
	o.setString("epoch", epoch).setString("epoch_int", epoch).setString("weekday_number",
		strconv.Itoa(int(now.Weekday()))).
		setString("weeknumber", fmt.Sprintf("%02d", (now.YearDay()+6-sinceMonday)/7)).
		setString("iso8601", now.UTC().Format(time.RFC3339)).
		setString("iso8601_micro", now.UTC().Format("2006-01-02T15:04:05.000000Z")).
		setString("iso8601_basic", strings.ReplaceAll(now.Format("20060102T150405.000000"), ".", ""))
}
