package os

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/aptrepo"
	"github.com/pgrun/pgrun/runner"
)

// setting is a kernel setting and why it is set.
type setting struct{ key, value, why string }

// networkSettings returns the settings that are per network namespace, and can therefore be set in containers too.
func networkSettings() []setting {
	return []setting{
		{"net.core.somaxconn", "4096", "bursts of connections after a failover wait in the queue and are not refused"},
		{"net.ipv4.tcp_max_syn_backlog", "8192", "the same burst, before connections are accepted"},
	}
}

// balancerSettings returns the settings that widen the ephemeral port range on balancers. Other hosts do not need the
// wider range, and it could collide with their services that listen above port 10240.
func balancerSettings() []setting {
	return []setting{
		{"net.ipv4.ip_local_port_range", "10240 65000", "a balancer needs a port for each session; pgrun's services listen below"},
	}
}

// databaseSettings returns the settings for hosts that run PostgreSQL. memory is in bytes.
func databaseSettings(memory int64) []setting {
	settings := []setting{
		{"vm.swappiness", "1", "swap only to avoid the OOM killer: a swapped out server misses its lease"},
		{"vm.zone_reclaim_mode", "0", "use free memory of other nodes before dropping the page cache"},
		{"kernel.numa_balancing", "0", "moving pages of shared memory about costs more than it gains"},
		{"kernel.sched_autogroup_enabled", "0", "desktop scheduling that groups by session starves backends"},
	}
	if memory >= 2<<30 {
		settings = append(settings,
			setting{"vm.overcommit_memory", "2", "a query gets out of memory instead of the OOM killer ending the whole server"},
			setting{"vm.overcommit_ratio", "90", "without swap the default of 50 leaves half of the memory unused"},
		)
	}
	background, limit := dirtyBytes(memory)
	return append(settings,
		setting{"vm.dirty_background_bytes", fmt.Sprint(background), "write back early and steadily, not in one burst at a checkpoint"},
		setting{"vm.dirty_bytes", fmt.Sprint(limit), "bounds what an fsync has to wait for"},
	)
}

// dirtyBytes returns vm.dirty_background_bytes and vm.dirty_bytes. As in Autobase, the values are 64 MiB and 512 MiB.
// On small hosts they are capped at 1/64 and 1/8 of the memory, respectively. They are rounded to multiples of 8 MiB,
// because the reported memory varies slightly between kernels.
func dirtyBytes(memory int64) (background, limit int64) {
	const step = 8 << 20
	return max(step, min(64<<20, memory/64/step*step)), max(64<<20, min(512<<20, memory/8/step*step))
}

var sysctlKey = regexp.MustCompile(`^[a-z0-9_]+([./][A-Za-z0-9_-]+)+$`)

// validateSysctl reports invalid kernel settings.
func (r *Role) validateSysctl(v *runner.View) {
	seen := map[string]bool{}
	for _, key := range sortedKeys(r.Sysctl) {
		switch name := toDottedKey(key); {
		case !sysctlKey.MatchString(key) || strings.Contains(key, ".."):
			v.Problem("sysctl."+key, "is not the name of a kernel setting, as in vm.swappiness")
		case seen[name]:
			v.Problem("sysctl."+key, "is the same setting as %s, which is also set", name)
		case strings.ContainsAny(r.Sysctl[key], "\n\r"):
			v.Problem("sysctl."+key, "has more than one line")
		default:
			seen[name] = true
		}
	}
}

func (r *Role) applyKernel(ctx context.Context, t *runner.Target) error {
	settings := networkSettings()
	if hasEndpoint(t, runner.DoorWrites) {
		settings = append(settings, balancerSettings()...)
	}
	if hasEndpoint(t, runner.DoorServer) {
		settings = append(settings, databaseSettings(t.Facts.Memory)...)
	}
	values := r.mergeSysctl(settings)
	if t.Facts.Container {
		dropMachineSettings(ctx, t, values)
	}
	if err := refuseExcessHugePages(ctx, t, values["vm.nr_hugepages"]); err != nil {
		return err
	}
	if err := r.dropOvercommit(ctx, t, values); err != nil {
		return err
	}
	// If several files set the same key, the last by name wins, and Debian 12 has a 99-sysctl.conf.
	return t.Ensure(ctx,
		modules.Sysctl{Name: "99-zz-pgrun", Values: values, Optional: true},
		modules.File{Path: formerSysctlFile, Absent: true})
}

// refuseExcessHugePages refuses a number that may be left from a larger host. The kernel would reserve all it can.
func refuseExcessHugePages(ctx context.Context, t *runner.Target, value string) error {
	pages, _ := strconv.Atoi(value) // the kernel rejects what is not a number
	if pages == 0 {
		return nil
	}
	meminfo, err := t.ReadFile(ctx, "/proc/meminfo", 0)
	if err != nil {
		return err
	}
	kib := procfs.ParseMeminfo(meminfo)
	reserved, total := int64(pages)*kib["Hugepagesize:"], kib["MemTotal:"]
	if reserved <= total/10*9 {
		return nil
	}
	return runner.Refusing("vm.nr_hugepages = %d would leave %s too little other memory", pages, t.Host.Name).
		Because("it reserves %d MB, and the host has %d MB", reserved>>10, total>>10).
		Next("lower vm.nr_hugepages in os.sysctl")
}

// dropMachineSettings omits the settings that a container shares with the whole machine.
func dropMachineSettings(ctx context.Context, t *runner.Target, values map[string]string) {
	var left []string
	for _, key := range sortedKeys(values) {
		if !strings.HasPrefix(key, "net.") {
			delete(values, key)
			left = append(left, key)
		}
	}
	if len(left) > 0 {
		t.SkipQuietly(ctx, "kernel settings of the machine",
			"a container shares its kernel with others: "+strings.Join(left, ", "))
	}
}

// mergeSysctl overrides pgrun's settings with the operator's.
func (r *Role) mergeSysctl(settings []setting) map[string]string {
	values := map[string]string{}
	for _, s := range settings {
		values[s.key] = s.value
	}
	for key, value := range r.Sysctl {
		values[toDottedKey(key)] = value
	}
	maps.DeleteFunc(values, func(_, value string) bool { return value == "" })
	return values
}

// toDottedKey converts a sysctl key to the form with dots. As in sysctl.d(5), the first separator in the key decides
// whether dots or slashes separate its parts. If slashes do, a dot is part of a name, as in net/ipv4/conf/eth0.100.
func toDottedKey(key string) string {
	if i := strings.IndexAny(key, "./"); i < 0 || key[i] == '.' {
		return key
	}
	return strings.NewReplacer("/", ".", ".", "/").Replace(key)
}

func sortedKeys(m map[string]string) []string { return slices.Sorted(maps.Keys(m)) }

const (
	overcommit      = "vm.overcommit_memory"
	overcommitRatio = "vm.overcommit_ratio"
)

// dropOvercommit removes pgrun's default of strict memory overcommit from values if enabling it would be unsafe on this
// host. A value that the operator set is always kept.
func (r *Role) dropOvercommit(ctx context.Context, t *runner.Target, values map[string]string) error {
	if values[overcommit] != "2" || r.mergeSysctl(nil)[overcommit] != "" {
		return nil
	}
	live, err := t.ReadFile(ctx, "/proc/sys/vm/overcommit_memory", 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	hangs, err := patroniMayHang(ctx, t.Observer)
	if err != nil {
		return err
	}
	if strings.TrimSpace(string(live)) == "2" { // already in effect, so leave the decision to the operator
		if hangs {
			t.Warn("%s. Upgrade Patroni, or set a value in os.sysctl: {%s: '0'} turns off strict overcommit, '2' keeps it",
				patroniHangs, overcommit)
		}
		return nil
	}
	why := patroniHangs + ". Upgrade Patroni"
	if !hangs {
		// If programs have already committed more memory than the new limit, every fork would fail at once, including the
		// login needed to repair the host.
		if fits, err := commitmentFits(ctx, t, values[overcommitRatio]); err != nil || fits {
			return err
		}
		why = "programs here have committed nearly all that it would allow, or more (Committed_AS in /proc/meminfo): " +
			"every fork would fail. Stop some of them"
	}
	delete(values, overcommit)
	delete(values, overcommitRatio)
	t.SkipQuietly(ctx, "strict overcommit of memory", why+", or set a value in os.sysctl ("+overcommit+")")
	return nil
}

const patroniHangs = "with strict overcommit and little free memory, the REST API of a Patroni before 4.0.8 or " +
	"4.1.1 can hang, and the balancers then consider the server down"

// patroniMayHang reports whether the host has, or will get, a Patroni that starts a thread for each request. From
// Python 3.11 on, such a Patroni waits forever if a new thread cannot allocate memory.
func patroniMayHang(ctx context.Context, o *runner.Observer) (bool, error) {
	const name = "patroni"
	runs := slices.ContainsFunc(o.Host.Claims, func(c runner.Claims) bool { return slices.Contains(c.Packages, name) })
	if !runs || o.Facts.OS == "ubuntu" && o.Facts.Version == "22.04" { // Ubuntu 22.04 has Python 3.10
		return false, nil
	}
	version, err := apt.InstalledVersion(ctx, o, name)
	if err != nil {
		return false, err
	}
	if version == "" {
		if aptrepo.Adds(o.View) { // apt does not read that source yet, but PGDG's Patroni is new enough
			return false, nil
		}
		candidates, err := apt.Candidates(ctx, o, name)
		if err != nil {
			return false, err
		}
		version = candidates[name]
	}
	// Without package lists the version is unknown. Assume the worst, since every supported distribution ships an old
	// Patroni.
	return version == "" || versions.Older(version, "4.0.8") || versions.Upstream(version) == "4.1.0", nil
}

// commitmentFits reports whether the memory committed now would leave at least a tenth of the commit limit free under
// strict overcommit.
func commitmentFits(ctx context.Context, o modules.Reader, percent string) (bool, error) {
	meminfo, err := o.ReadFile(ctx, "/proc/meminfo", 0)
	if err != nil {
		return false, err
	}
	kib := procfs.ParseMeminfo(meminfo)
	ratio, err := strconv.Atoi(percent)
	if err != nil {
		ratio = 50 // the kernel's default
	}
	limit := (kib["MemTotal:"]-kib["Hugetlb:"])*int64(ratio)/100 + kib["SwapTotal:"]
	return kib["Committed_AS:"] <= limit*9/10, nil
}
