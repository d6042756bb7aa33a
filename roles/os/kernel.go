package os

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// setting is a kernel setting and why it is set.
type setting struct{ key, value, why string }

// networkSettings belong to a network namespace: containers have their own.
func networkSettings() []setting {
	return []setting{
		{"net.core.somaxconn", "4096", "bursts of connections after a failover wait in the queue and are not refused"},
		{"net.ipv4.tcp_max_syn_backlog", "8192", "the same burst, before connections are accepted"},
	}
}

// balancerSettings are for hosts that take in clients. Elsewhere the wider
// range would only get into the way of what listens above 10240.
func balancerSettings() []setting {
	return []setting{
		{"net.ipv4.ip_local_port_range", "10240 65000", "a balancer needs a port for each session; pgrun's services listen below"},
	}
}

// databaseSettings are for hosts that run PostgreSQL. memory is in bytes.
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

// dirtyBytes scales autobase's 64 and 512 MiB down on small hosts: at most
// 1/64 and 1/8 of the memory, in steps. With another kernel the memory differs a little.
func dirtyBytes(memory int64) (background, limit int64) {
	const step = 8 << 20
	return max(step, min(64<<20, memory/64/step*step)), max(64<<20, min(512<<20, memory/8/step*step))
}

var sysctlKey = regexp.MustCompile(`^[a-z0-9_]+([./][A-Za-z0-9_-]+)+$`)

// validateSysctl finds what the kernel's settings could not be.
func (r *Role) validateSysctl(v *runner.View) {
	seen := map[string]bool{}
	for _, key := range sorted(r.Sysctl) {
		switch name := dotted(key); {
		case !sysctlKey.MatchString(key) || strings.Contains(key, ".."):
			v.Problem("sysctl."+key, "is not the name of a kernel setting, as in vm.swappiness")
		case seen[name]:
			v.Problem("sysctl."+key, "is %s, which is there too", name)
		case strings.ContainsAny(r.Sysctl[key], "\n\r"):
			v.Problem("sysctl."+key, "has more than one line")
		default:
			seen[name] = true
		}
	}
}

func (r *Role) applyKernel(ctx context.Context, t *runner.Target) error {
	settings := networkSettings()
	if serves(t, runner.DoorWrites) {
		settings = append(settings, balancerSettings()...)
	}
	if serves(t, runner.DoorServer) {
		settings = append(settings, databaseSettings(t.Facts.Memory)...)
	}
	values := r.merged(settings)
	if t.Facts.Container {
		dropMachine(ctx, t, values)
	}
	if err := r.dropOvercommit(ctx, t, values); err != nil {
		return err
	}
	// Of files that set the same, the last one by its name counts, and Debian 12 has a
	// 99-sysctl.conf.
	return t.Ensure(ctx,
		modules.Sysctl{Name: "99-zz-pgrun", Values: values, Optional: true},
		modules.File{Path: formerSysctlFile, Absent: true})
}

// formerSysctlFile is where the first release wrote the settings. A key that has left
// os.sysctl since would come back from there at boot.
const formerSysctlFile = "/etc/sysctl.d/90-pgrun.conf"

// dropMachine leaves out what a container shares with others.
func dropMachine(ctx context.Context, t *runner.Target, values map[string]string) {
	var left []string
	for _, key := range sorted(values) {
		if !strings.HasPrefix(key, "net.") {
			delete(values, key)
			left = append(left, key)
		}
	}
	if len(left) > 0 {
		t.Skip(ctx, "kernel settings of the machine", "a container shares its kernel with others: "+strings.Join(left, ", "))
	}
}

// merged lays the operator's settings over pgrun's.
func (r *Role) merged(settings []setting) map[string]string {
	values := map[string]string{}
	for _, s := range settings {
		values[s.key] = s.value
	}
	for key, value := range r.Sysctl {
		values[dotted(key)] = value
	}
	maps.DeleteFunc(values, func(_, value string) bool { return value == "" })
	return values
}

// dotted writes a key with dots between its parts. As sysctl.d(5) has it, the
// first separator decides what separates, and the other one then stands for
// a dot in a name: net/ipv4/conf/eth0.100.
func dotted(key string) string {
	if i := strings.IndexAny(key, "./"); i < 0 || key[i] == '.' {
		return key
	}
	return strings.NewReplacer("/", ".", ".", "/").Replace(key)
}

func sorted(m map[string]string) []string { return slices.Sorted(maps.Keys(m)) }
