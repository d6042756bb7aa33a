package modules

import (
	"context"
	"net"
	"net/netip"
	"time"
)

// Machine is a host that also gives what neither a file nor a request does. The modules of tasks ask for it.
type Machine interface {
	// Session returns the environment and the working folder that the login gave this process.
	Session() (env []string, folder string)
	// Dial connects over tcp or unix. The server of a Unix socket sees the user uid as its peer.
	Dial(ctx context.Context, network, address string, uid int) (net.Conn, error)
	// Interfaces returns the network interfaces.
	Interfaces() ([]Interface, error)
	// Capacity describes the file system of a path.
	Capacity(path string) (Capacity, error)
}

// Interface is a network interface with its addresses, the primary one first.
type Interface struct {
	net.Interface
	Addresses []netip.Prefix
}

// Capacity is the size of a file system, and what users other than root have left of it.
type Capacity struct{ BlockSize, Blocks, FreeBlocks, Inodes, FreeInodes int }

// Inode is a Stat with the rest of what the kernel knows of a file.
type Inode struct {
	Stat
	Number, Device, DeviceType, Links uint64
	Blocks, BlockSize                 int64
	Accessed                          time.Time
	// What the host's user may do with the file, or with the one that a link leads to.
	Readable, Writable, Executable bool
}
