package archive

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// dieOfSignals restores the default action of the signals with which PostgreSQL ends this process.
func dieOfSignals() {
	var byDefault [4]uint64 // a struct sigaction
	// Go's handler would print stacks to the server's log and exit with 2, which PostgreSQL treats as an ordinary failure.
	// After SIGTERM, the handler can be slower than the thread that sees pgBackRest die, and exits with 1.
	// A raw system call is needed, because os/signal cannot restore the default action.
	for _, signal := range []unix.Signal{unix.SIGTERM, unix.SIGQUIT, unix.SIGABRT} {
		_, _, _ = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(signal), uintptr(unsafe.Pointer(&byDefault)), 0, 8, 0, 0)
	}
}
