package commands

import (
	"cmp"
	"context"
	"path"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/host/mounts"
	"github.com/pgrun/pgrun/internal/host/sysinfo"
)

func (f facts) gatherProcessors() {
	cpus, sockets := 0, map[string]bool{}
	for line := range strings.Lines(f.read("/proc/cpuinfo")) {
		switch key, text, _ := strings.Cut(line, ":"); strings.TrimSpace(key) {
		case "processor":
			cpus++
			fallthrough
		case "vendor_id", "model name":
			f.appendTo("processor", value.Text(strings.TrimSpace(text)))
		case "physical id":
			sockets[text] = true
		}
	}
	if f.setInt("processor_nproc", runtime.NumCPU()); cpus == 0 {
		return
	}
	one := f.readTable("/proc/cpuinfo", ":")
	if one["flags"] != "" {
		f.set("flags", value.Texts(strings.Fields(one["flags"])))
	}
	cores := max(leadingInt(one["cpu cores"]), 1)
	f.setInt("processor_vcpus", cpus).setInt("processor_count", cmp.Or(len(sockets), cpus)).
		setInt("processor_cores", cores).setInt("processor_threads_per_core", max(leadingInt(one["siblings"])/cores, 1))
}

func (f facts) gatherMemory() {
	info := f.readTable("/proc/meminfo", ":")
	if len(info) == 0 {
		return
	}
	mb := func(name string) int { return leadingInt(info[name]) / 1024 }
	total, free, swap, swapFree := mb("MemTotal"), mb("MemFree"), mb("SwapTotal"), mb("SwapFree")
	f.setInt("memtotal_mb", total).setInt("memfree_mb", free).setInt("swaptotal_mb", swap).setInt("swapfree_mb", swapFree)
	all, usable := f.addObject("memory_mb"), free+mb("Cached")+mb("Buffers")
	all.addObject("real").setInt("total", total).setInt("used", total-free).setInt("free", free)
	all.addObject("nocache").setInt("used", total-usable).setInt("free", usable)
	all.addObject("swap").setInt("total", swap).setInt("used", swap-swapFree).setInt("free", swapFree).
		setInt("cached", mb("SwapCached"))
}

// gatherMounts lists the device-backed and network file systems.
func (f facts) gatherMounts(ctx context.Context, timeout time.Duration) {
	machine, ok := f.call.Host.(sysinfo.Machine)
	if !ok {
		return
	}
	f.appendTo("mounts")
	uuids, table := f.readUUIDs(ctx), mounts.Parse(f.read("/proc/self/mountinfo"))
	for _, fields := range parseMounts(f.read("/proc/mounts")) {
		if root := table[mounts.Unescape(fields[1])].Root; root != "" && root != "/" { // as Ansible marks them
			fields[3] += ",bind"
		}
		dir := strings.ReplaceAll(fields[1], `\040`, " ")
		o := newObject().setString("mount", dir).setString("device", fields[0]).setString("fstype",
			fields[2]).setString("options", fields[3]).setInt("dump", leadingInt(fields[4])).
			setInt("passno", leadingInt(fields[5])).setString("uuid", cmp.Or(uuids[f.findDevice(ctx, fields[0])], "N/A"))
		f.appendTo("mounts", o.Node)
		answered := make(chan sysinfo.Capacity, 1)
		go func() { // this blocks forever if an NFS server is unreachable
			c, _ := machine.Capacity(dir)
			answered <- c
		}()
		select {
		case c := <-answered:
			o.setCapacity(c)
		case <-time.After(timeout):
			o.setString("note", "timed out reading the size of the file system")
		}
	}
}

// parseMounts returns the fields of the lines for gatherMounts. A mount hides earlier ones on the same directory.
func parseMounts(text string) [][]string {
	var lines [][]string
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) < 6 || fields[2] == "none" || fields[0][0] != '/' && !strings.Contains(fields[0], ":/") {
			continue
		}
		lines = slices.DeleteFunc(lines, func(earlier []string) bool { return earlier[1] == fields[1] })
		lines = append(lines, fields)
	}
	return lines
}

// readUUIDs returns the UUIDs of file systems by the kernel's names of their devices.
func (f facts) readUUIDs(ctx context.Context) map[string]string {
	const dir = "/dev/disk/by-uuid/"
	uuids := map[string]string{}
	names, _ := f.call.Host.ReadDir(ctx, dir) // a container has none
	for _, uuid := range names {
		uuids[f.findDevice(ctx, dir+uuid)] = uuid
	}
	return uuids
}

// findDevice returns the kernel's name of a device, such as dm-0 for /dev/mapper/data.
func (f facts) findDevice(ctx context.Context, name string) string {
	if !strings.HasPrefix(name, "/dev/") {
		return name
	}
	link, err := f.call.Host.Lstat(ctx, name)
	if err != nil {
		return path.Base(name)
	}
	return path.Base(cmp.Or(link.Target, name))
}

func (o object) setCapacity(c sysinfo.Capacity) {
	if c.BlockSize == 0 {
		return
	}
	o.setInt("size_total", c.Blocks*c.BlockSize).setInt("size_available", c.FreeBlocks*c.BlockSize).
		setInt("block_size", c.BlockSize).setInt("block_total", c.Blocks).setInt("block_available", c.FreeBlocks).
		setInt("block_used", c.Blocks-c.FreeBlocks).setInt("inode_total", c.Inodes).
		setInt("inode_available", c.FreeInodes).setInt("inode_used", c.Inodes-c.FreeInodes)
}
