package tuning

import (
	"fmt"
	"maps"
	"testing"
)

func TestLocal(t *testing.T) {
	for _, c := range []struct {
		name    string
		machine Machine
		want    map[string]string
	}{
		{"small", Machine{CPUs: 2, Memory: 4 * gigabyte, Disk: 20 * gigabyte}, map[string]string{
			"shared_buffers": "1024MB", "effective_cache_size": "3072MB", "maintenance_work_mem": "128MB", "work_mem": "4MB",
			"max_wal_size": "1024MB", "min_wal_size": "128MB", "max_slot_wal_keep_size": "2048MB",
			"autovacuum_max_workers": "3", "max_parallel_workers": "2",
		}},
		{"big", Machine{CPUs: 32, Memory: 256 * gigabyte, Disk: 2048 * gigabyte}, map[string]string{
			"shared_buffers": "16384MB", "effective_cache_size": "196608MB", "maintenance_work_mem": "2048MB",
			"work_mem":     "64MB",
			"max_wal_size": "65536MB", "min_wal_size": "8192MB", "max_slot_wal_keep_size": "131072MB",
			"autovacuum_max_workers": "8", "max_parallel_workers": "16",
		}},
		{"tiny", Machine{CPUs: 1, Memory: 256 * megabyte, Disk: 2 * gigabyte}, map[string]string{
			"shared_buffers": "128MB", "effective_cache_size": "256MB", "maintenance_work_mem": "64MB", "work_mem": "4MB",
			"max_wal_size": "128MB", "min_wal_size": "80MB", "max_slot_wal_keep_size": "256MB",
			"autovacuum_max_workers": "3", "max_parallel_workers": "2",
		}},
	} {
		if got := (Parameters{}).Local(c.machine); !maps.Equal(got, c.want) {
			t.Errorf("%s: %v", c.name, got)
		}
	}
	// Patroni reads these only from the cluster-wide settings.
	for _, name := range []string{
		"wal_keep_size", "wal_level", "max_connections", "max_wal_senders", "max_worker_processes", "max_replication_slots",
	} {
		if value, is := (Parameters{}).Local(Machine{CPUs: 64, Memory: gigabyte, Disk: gigabyte})[name]; is {
			t.Errorf("%s = %s of one member would not run", name, value)
		}
	}
	// A different kernel reports a few megabytes more or less, which must not cause a restart.
	more := (Parameters{}).Local(Machine{Memory: 3899 * megabyte})
	less := (Parameters{}).Local(Machine{Memory: 3891 * megabyte})
	if !maps.Equal(more, less) || more["shared_buffers"] != "960MB" {
		t.Errorf("%v\n%v", more, less)
	}
	set := Parameters{"Shared_Buffers": "1GB", "max_connections": 1000}.Local(Machine{Memory: 64 * gigabyte})
	if set["shared_buffers"] != "" || set["work_mem"] != "16MB" {
		t.Errorf("the section's own settings do not count: %v", set)
	}
}

func TestWALFitsSixHoursButNeverFillsTheDisk(t *testing.T) {
	sizeOf := func(m Machine, name string) (mb int64) {
		fmt.Sscanf(walSettings(m)[name], "%dMB", &mb)
		return mb * megabyte
	}
	for _, m := range []Machine{{Disk: 3e12, HasWALDisk: true}, {Disk: 12e12}} {
		if got := sizeOf(m, "max_slot_wal_keep_size"); got < 6*3600*50e6 {
			t.Errorf("%+v keeps only %d", m, got)
		}
	}
	for disk := minWALDisk; disk < 1e14; disk += disk / 7 {
		for m, percent := range map[Machine]int64{{Disk: disk}: 25, {Disk: disk, HasWALDisk: true}: 85} {
			// The archive queue takes the limit of slots, and may grow to twice that.
			if got := 2*sizeOf(m, "max_slot_wal_keep_size") + sizeOf(m, "max_wal_size"); got*100 > disk*percent {
				t.Errorf("%+v keeps %d", m, got)
			}
		}
	}
	for df, want := range map[string]bool{
		"/dev/sdb\n/dev/sda1\n": true, "/dev/sdb\n/dev/sda1\n/dev/sdb\n": false, "tank/wal\ntank/data\n": false, "": false,
	} {
		if isFirstDeviceAlone("Filesystem\n"+df) != want {
			t.Errorf("%q: want %t", df, want)
		}
	}
}
