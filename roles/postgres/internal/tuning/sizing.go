package tuning

import (
	"context"
	"fmt"
	"maps"
	"path"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/diskfree"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const (
	megabyte = int64(1 << 20)
	gigabyte = int64(1 << 30)
)

// Machine holds the host resources that settings are derived from.
type Machine struct {
	CPUs         int
	Memory, Disk int64 // bytes; Disk is the file system that holds the WAL
}

// Measure returns the size of the host. wal is the current or future WAL directory.
func Measure(ctx context.Context, o *runner.Observer, wal string) (Machine, error) {
	disk, err := diskOf(ctx, o, wal)
	if err != nil {
		return Machine{}, err
	}
	return machineFromFacts(o.Facts, disk), nil
}

// machineFromFacts treats a container as a small host, because the gathered facts describe the whole underlying
// machine, which other containers share.
func machineFromFacts(facts runner.Facts, disk int64) Machine {
	m := Machine{CPUs: facts.CPUs, Memory: facts.Memory, Disk: disk}
	if facts.Container {
		m.Memory, m.Disk = min(m.Memory, 2*gigabyte), min(m.Disk, 20*gigabyte)
	}
	return m
}

// diskOf returns the size of the file system that holds, or will hold, a directory.
func diskOf(ctx context.Context, o *runner.Observer, dir string) (int64, error) {
	for dir != "/" {
		if _, err := o.Lstat(ctx, dir); err == nil {
			break
		}
		dir = path.Dir(dir)
	}
	df := diskfree.Of(dir, diskfree.Size)
	result, err := o.Query(ctx, modules.Command{Argv: df.Argv(), Recall: true})
	if err != nil {
		return 0, err
	}
	disks, err := df.Parse(string(result.Stdout))
	if err != nil {
		return 0, err
	}
	return disks[0].Size, nil
}

// Local returns the settings derived from a host's size, except those set in postgres.parameters.
func (p Parameters) Local(m Machine) map[string]string {
	set := memorySettings(m.Memory, int64(p.MaxConnections()))
	maps.Copy(set, walSettings(m.Disk))
	// A third of the CPUs may vacuum; the rest are for queries.
	set["autovacuum_max_workers"] = strconv.Itoa(min(max(m.CPUs/3, 3), 8))
	set["max_parallel_workers"] = strconv.Itoa(min(max(m.CPUs, 2), 16))
	for name := range p {
		delete(set, strings.ToLower(name))
	}
	return set
}

// MaxConnections returns the server's max_connections.
func (p Parameters) MaxConnections() int {
	set, _ := p.Settings()
	n, err := strconv.Atoi(set["max_connections"])
	if err != nil || n < 1 {
		return 200 // Validate reports it
	}
	return n
}

// memorySettings derives the memory settings from the host's RAM, as the PostgreSQL manual recommends.
func memorySettings(memory, connections int64) map[string]string {
	// Rounding avoids a restart when the kernel reports a few megabytes more or less.
	return map[string]string{
		// More than 16 GB should be based on measurements.
		"shared_buffers":       clampSize(memory/4, 64*megabyte, 128*megabyte, 16*gigabyte),
		"effective_cache_size": clampSize(memory/4*3, 64*megabyte, 256*megabyte, memory),
		// Small enough for several vacuums or index builds at once.
		"maintenance_work_mem": clampSize(memory/32, 16*megabyte, 64*megabyte, 2*gigabyte),
		// If every connection runs a sort, together they use a quarter of the memory.
		"work_mem": clampSize(memory/4/connections, 4*megabyte, 4*megabyte, 64*megabyte),
	}
}

// walSettings limits the WAL to a fraction of the disk: 5 % between two checkpoints, and 10 % for replication slots. A
// replica that stays down therefore loses its slot before the disk fills up, and is then reinitialized. Each value is a
// power of two, so a small change in the file system's size does not affect it.
func walSettings(disk int64) map[string]string {
	between := powerOfTwo(disk/20, 128*megabyte, 8*gigabyte)
	return map[string]string{
		"max_wal_size":           formatMB(between),
		"min_wal_size":           formatMB(max(between/8, 80*megabyte)),
		"max_slot_wal_keep_size": formatMB(powerOfTwo(disk/10, 256*megabyte, 256*gigabyte)),
	}
}

// clampSize clamps a number of bytes to two bounds, rounds it down to a multiple of step, and formats it.
func clampSize(bytes, step, minimum, maximum int64) string {
	return formatMB(max(min(bytes, maximum)/step*step, minimum))
}

// powerOfTwo returns the largest power of two that does not exceed bytes, within two bounds.
func powerOfTwo(bytes, minimum, maximum int64) int64 {
	power := minimum
	for power*2 <= min(bytes, maximum) {
		power *= 2
	}
	return power
}

func formatMB(bytes int64) string { return fmt.Sprintf("%dMB", bytes/megabyte) }
