// Package logstream carries the entries of package hostlog from a host to the controller, for `pgrun logs`.
//
// It uses a tunnel instead of a worker, whose link is made for a bounded number of events within a deadline. The host
// sends lines of JSON, of which the first has its clock. The controller replies with a Request, and then with one byte
// for each block that it has consumed. The host stops when its input ends.
package logstream

import (
	"time"

	"github.com/pgrun/pgrun/internal/logs/hostlog"
)

// CommandName is the helper command that runs Serve.
const CommandName = "logs"

// Request selects what a host sends.
type Request struct {
	Query  hostlog.Query
	Follow bool
	// Window is how many bytes the host may send ahead of the controller. SSH by itself would let the controller buffer
	// 2 MB for each host.
	Window int64
}

// Frame is one line from the host. An empty one shows that the host makes progress.
type Frame struct {
	Clock time.Time      `json:"clock,omitzero"`
	Entry *hostlog.Entry `json:"entry,omitempty"`
	// Problem is about a log that cannot be read. The others follow.
	Problem string `json:"problem,omitempty"`
	// CaughtUp is sent once, after all entries that existed at the start. Without Follow it is the last frame.
	CaughtUp bool `json:"caught_up,omitempty"`
}

const (
	blockSize = 32 << 10
	// maxFrame leaves room for a text in which JSON escapes every byte.
	maxFrame = 8 * hostlog.MaxText
	// MaxProblems is how many problems a host reports.
	MaxProblems = 20
	// PollInterval is how often a host looks for new entries, with Follow.
	PollInterval = time.Second
)
