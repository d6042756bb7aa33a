package tuning

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/host/diskfree"
	"github.com/pgrun/pgrun/internal/hostcmd/memory"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/resize"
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
	HasWALDisk   bool  // that file system is large, and holds neither data nor the system
}

// Measure returns the size of the host. wal is the current or future WAL directory, and data are those of the tables.
func Measure(ctx context.Context, o *runner.Observer, wal string, data ...string) (Machine, error) {
	disk, err := diskfree.ReadSize(ctx, o, wal)
	if err != nil {
		return Machine{}, err
	}
	m := Machine{CPUs: o.Facts.CPUs, Memory: resize.MeasureMemory(ctx, o), Disk: disk}
	if o.Facts.Container { // it may share the disk with others
		m.Disk = min(m.Disk, 20*gigabyte)
	}
	if len(data) > 0 && m.Disk >= minWALDisk {
		m.HasWALDisk, err = isOwnDisk(ctx, o, wal, append(data, "/", "/var/lib", "/var/log"))
	}
	return m, err
}

// minWALDisk is the size from which wal_keep_size and the WAL of a slow checkpoint fit beside a slot's larger share.
const minWALDisk = 100 * gigabyte

// isOwnDisk reports whether a directory shares its space with none of the others. It compares devices, because bind
// mounts and subvolumes have mount points of their own. What has no device, such as ZFS, may be part of a pool.
func isOwnDisk(ctx context.Context, o *runner.Observer, dir string, others []string) (bool, error) {
	argv := []string{"df", "--output=source", diskfree.FindExisting(ctx, o, dir)}
	for _, other := range others {
		argv = append(argv, diskfree.FindExisting(ctx, o, other))
	}
	result, err := o.Query(ctx, modules.Command{Argv: argv, Recall: true})
	if err != nil {
		return false, err
	}
	return isFirstDeviceAlone(string(result.Stdout)), nil
}

func isFirstDeviceAlone(df string) bool {
	devices := strings.Split(df, "\n")[1:]
	return len(devices) > 1 && strings.HasPrefix(devices[0], "/dev/") && !slices.Contains(devices[1:], devices[0])
}

// Local returns the settings derived from a host's size, except those set in postgres.parameters.
func (p Parameters) Local(m Machine) map[string]string {
	set := memory.DeriveSettings(m.Memory, int64(p.MaxConnections()))
	maps.Copy(set, walSettings(m))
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

// walSettings limits the WAL to a fraction of the disk: 5 % between two checkpoints, and 10 % for replication slots. A
// replica that stays down therefore loses its slot before the disk fills up, and is then reinitialized. Each value is a
// power of two, so a small change in the file system's size does not affect it.
//
// On a disk that holds only WAL, slots get 40 %. The archive queue retains the same files, and may grow to twice that.
// The most is 1 TB: six hours at 50 MB/s.
func walSettings(m Machine) map[string]string {
	between, slots := powerOfTwo(m.Disk/20, 128*megabyte, 64*gigabyte), m.Disk/10
	if m.HasWALDisk {
		slots *= 4
	}
	return map[string]string{
		"max_wal_size":           formatMB(between),
		"min_wal_size":           formatMB(max(between/8, 80*megabyte)),
		"max_slot_wal_keep_size": formatMB(powerOfTwo(slots, 256*megabyte, 1024*gigabyte)),
	}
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
