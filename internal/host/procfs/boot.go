package procfs

import (
	"context"
	"errors"
	"strings"

	"github.com/pgrun/pgrun/modules"
)

// ReadBootID returns the kernel's boot ID with the start time of init, since a container may reboot without its kernel.
func ReadBootID(ctx context.Context, r modules.Reader) (string, error) {
	id, err := r.ReadFile(ctx, "/proc/sys/kernel/random/boot_id", 0)
	if err != nil {
		return "", err
	}
	stat, err := r.ReadFile(ctx, "/proc/1/stat", 0)
	if err != nil {
		return "", err
	}
	const startTime = 19 // counted from the field after the command's name
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	if len(fields) <= startTime {
		return "", errors.New("/proc/1/stat has no start time")
	}
	return strings.TrimSpace(string(id)) + "/" + fields[startTime], nil
}
