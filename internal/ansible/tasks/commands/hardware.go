package commands

import (
	"cmp"
	"runtime"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
)

func (f facts) processors() {
	cpus, sockets := 0, map[string]bool{}
	for line := range strings.Lines(f.read("/proc/cpuinfo")) {
		switch key, text, _ := strings.Cut(line, ":"); strings.TrimSpace(key) {
		case "processor":
			cpus++
		case "physical id":
			sockets[text] = true
		}
	}
	if f.number("processor_nproc", runtime.NumCPU()); cpus == 0 {
		return
	}
	one := f.table("/proc/cpuinfo", ":")
	cores := max(leading(one["cpu cores"]), 1)
	f.number("processor_vcpus", cpus).number("processor_count", cmp.Or(len(sockets), cpus)).
		number("processor_cores", cores).number("processor_threads_per_core", max(leading(one["siblings"])/cores, 1))
}

func (f facts) memory() {
	info := f.table("/proc/meminfo", ":")
	if len(info) == 0 {
		return
	}
	mb := func(name string) int { return leading(info[name]) / 1024 }
	total, free, swap, swapFree := mb("MemTotal"), mb("MemFree"), mb("SwapTotal"), mb("SwapFree")
	f.number("memtotal_mb", total).number("memfree_mb", free).number("swaptotal_mb", swap).number("swapfree_mb", swapFree)
	all, usable := f.below("memory_mb"), free+mb("Cached")+mb("Buffers")
	all.below("real").number("total", total).number("used", total-free).number("free", free)
	all.below("nocache").number("used", total-usable).number("free", usable)
	all.below("swap").number("total", swap).number("used", swap-swapFree).number("free", swapFree).
		number("cached", mb("SwapCached"))
}

// mounts lists the file systems on devices and servers.
func (f facts) mounts(patience time.Duration) {
	machine, ok := f.call.Host.(modules.Machine)
	if !ok {
		return
	}
	f.push("mounts")
	for line := range strings.Lines(f.read("/proc/mounts")) {
		fields := strings.Fields(line)
		if len(fields) < 4 || fields[2] == "none" || fields[0][0] != '/' && !strings.Contains(fields[0], ":/") {
			continue
		}
		folder := strings.ReplaceAll(fields[1], `\040`, " ")
		o := newObject().text("mount", folder).text("device", fields[0]).text("fstype", fields[2]).text("options", fields[3])
		f.push("mounts", o.Node)
		answered := make(chan modules.Capacity, 1)
		go func() { // a lost NFS server never answers
			c, _ := machine.Capacity(folder)
			answered <- c
		}()
		select {
		case c := <-answered:
			o.capacity(c)
		case <-time.After(patience):
			o.text("note", "the file system does not tell its size")
		}
	}
}

func (o object) capacity(c modules.Capacity) {
	if c.BlockSize == 0 {
		return
	}
	o.number("size_total", c.Blocks*c.BlockSize).number("size_available", c.FreeBlocks*c.BlockSize).
		number("block_size", c.BlockSize).number("block_total", c.Blocks).number("block_available", c.FreeBlocks).
		number("block_used", c.Blocks-c.FreeBlocks).number("inode_total", c.Inodes).
		number("inode_available", c.FreeInodes).number("inode_used", c.Inodes-c.FreeInodes)
}
