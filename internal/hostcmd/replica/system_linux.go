package replica

import "syscall"

// endWithParent is needed because Patroni cancels a copy by a signal to the method's process alone.
func endWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM} }

// mayCompress reports whether a directory's file system may hold more than its free space.
func mayCompress(dir string) bool {
	const zfs, btrfs = 0x2fc12fc1, 0x9123683e
	var s syscall.Statfs_t
	_ = syscall.Statfs(dir, &s) // then it has no type
	return uint32(s.Type) == zfs || uint32(s.Type) == btrfs
}
