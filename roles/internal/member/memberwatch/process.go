package memberwatch

import (
	"context"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/host/postmaster"
	"github.com/pgrun/pgrun/modules"
)

// Postmaster returns the ID of the server's main process, or 0 if it is not known.
func (m Member) Postmaster(ctx context.Context, r modules.Reader) int {
	if file, _ := postmaster.Read(ctx, r, m.Data); !file.IsSingleUser {
		return file.PID
	}
	return 0
}

// IsSuspended reports whether a signal such as SIGSTOP has stopped one of the server's processes.
func IsSuspended(ctx context.Context, r modules.Reader, pid int) bool {
	stat, _ := r.ReadFile(ctx, fmt.Sprintf("/proc/%d/stat", pid), 0)
	return strings.HasPrefix(string(stat), fmt.Sprintf("%d (postgres) T ", pid))
}

// AdviseContinue returns the cure for a suspended process.
func (m Member) AdviseContinue(pid int) advice.Text {
	return advice.Say(fmt.Sprintf("to continue process %d, which a signal has stopped, ", pid)).
		RunOn(m.View.Host.Name, fmt.Sprintf("sudo -u postgres kill -CONT %d", pid))
}
