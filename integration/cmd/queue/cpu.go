package main

import (
	"fmt"
	"os"
)

// cpuTicks is the machine's CPU time since boot. The share that is busy shows whether it could bear another lab.
type cpuTicks struct{ busy, idle int64 }

// readCPUTicks returns zero on a system without /proc.
func readCPUTicks() cpuTicks {
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return cpuTicks{}
	}
	var user, nice, system, idle, iowait, irq, softirq, steal int64
	if _, err := fmt.Sscanf(string(stat), "cpu %d %d %d %d %d %d %d %d",
		&user, &nice, &system, &idle, &iowait, &irq, &softirq, &steal); err != nil {
		return cpuTicks{}
	}
	return cpuTicks{busy: user + nice + system + irq + softirq + steal, idle: idle + iowait}
}

func (now cpuTicks) describeSince(before cpuTicks) string {
	busy, idle := now.busy-before.busy, now.idle-before.idle
	if busy+idle <= 0 {
		return ""
	}
	return fmt.Sprintf(", with the CPUs %d %% busy", 100*busy/(busy+idle))
}
