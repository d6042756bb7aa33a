package worker

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// hardenProcess protects this process's memory, which holds all secrets of the run, from core dumps and from other
// processes of the same user. Child processes inherit only the protection from core dumps.
func hardenProcess() error {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_CORE, &limit); err != nil {
		return fmt.Errorf("cannot disable core dumps: %w", err)
	}
	limit.Cur = min(1, limit.Max) // at 0, the kernel still pipes a dump to a program such as apport
	if err := unix.Setrlimit(unix.RLIMIT_CORE, &limit); err != nil {
		return fmt.Errorf("cannot disable core dumps: %w", err)
	}
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		return fmt.Errorf("cannot protect this process's memory from other processes: %w", err)
	}
	return nil
}
