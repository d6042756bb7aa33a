package upgrade

import "syscall"

const noAccessTime = syscall.O_NOATIME
