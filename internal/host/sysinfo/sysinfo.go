// Package sysinfo has what Ansible's modules need of a machine beyond modules.Host.
package sysinfo

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// Machine gives access to parts of a host that files and requests do not cover. Task modules require it.
type Machine interface {
	// Session returns the environment and working directory that this process got at login.
	Session() (env []string, dir string)
	// Dial opens a TCP or Unix socket connection. On a Unix socket, the server sees uid as the connecting user.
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

// Capacity is the size of a file system and the space available to non-root users.
type Capacity struct{ BlockSize, Blocks, FreeBlocks, Inodes, FreeInodes int }

// Inode is a Stat with the file's remaining inode fields.
type Inode struct {
	modules.Stat
	Number, Device, DeviceType, Links uint64
	Blocks, BlockSize                 int64
	Accessed                          time.Time
	// The access rights of the host's user to the file, or to the target of a link.
	Readable, Writable, Executable bool
}
