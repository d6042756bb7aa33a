//go:build linux

package local

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"

	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/internal/host/sysinfo"
)

var _ sysinfo.Machine = (*Host)(nil)

// Session implements sysinfo.Machine.
func (h *Host) Session() (env []string, dir string) {
	dir, _ = os.Getwd() // "" if it was removed
	return os.Environ(), dir
}

// Dial implements sysinfo.Machine.
func (h *Host) Dial(ctx context.Context, network, address string, uid int) (net.Conn, error) {
	own := os.Geteuid()
	if network != "unix" || uid == own {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	// The kernel records the effective UID of the connecting thread. The raw system call changes only this thread.
	const keep = ^uintptr(0)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, keep, uintptr(uid), keep); errno != 0 {
		return nil, fmt.Errorf("cannot connect as user %d: %w", uid, errno)
	}
	defer func() {
		if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, keep, uintptr(own), keep); errno != 0 {
			panic(errno) // other goroutines must not get a thread with the wrong credentials
		}
	}()
	return new(net.Dialer).DialContext(ctx, network, address)
}

// Interfaces implements sysinfo.Machine.
func (h *Host) Interfaces() ([]sysinfo.Interface, error) {
	all, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	list := make([]sysinfo.Interface, len(all))
	for at, device := range all {
		list[at].Interface = device
		addresses, _ := device.Addrs() // empty if the interface has just been removed
		for _, address := range addresses {
			if prefix, err := netip.ParsePrefix(address.String()); err == nil {
				list[at].Addresses = append(list[at].Addresses, prefix)
			}
		}
	}
	return list, nil
}

// Capacity implements sysinfo.Machine.
func (h *Host) Capacity(path string) (sysinfo.Capacity, error) {
	var s unix.Statfs_t
	err := unix.Statfs(path, &s)
	return sysinfo.Capacity{
		BlockSize: int(s.Frsize), Blocks: int(s.Blocks), FreeBlocks: int(s.Bavail),
		Inodes: int(s.Files), FreeInodes: int(s.Ffree),
	}, err
}
