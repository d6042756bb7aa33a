//go:build integration || bench

// Package slowlab makes a small database behave like a large one, and judges the gauges of a run.
package slowlab

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// LimitRate limits what a host sends from or to a port, until lift is called or the test ends. A host has one limit.
// It spares the test's own clients of PostgreSQL, which come from the gateway.
func LimitRate(t *testing.T, sender *lab.Host, port, bytesPerSecond int) (lift func()) {
	t.Helper()
	return limitRate(t, sender, "0.0.0.0/0", port, bytesPerSecond)
}

// LimitRateTo is LimitRate for one receiver. With several, the transfer of one would fill the queue, and delay each
// round trip of the others.
func LimitRateTo(t *testing.T, sender, receiver *lab.Host, port, bytesPerSecond int) (lift func()) {
	t.Helper()
	return limitRate(t, sender, receiver.Address.String(), port, bytesPerSecond)
}

func limitRate(t *testing.T, sender *lab.Host, network string, port, bytesPerSecond int) (lift func()) {
	t.Helper()
	harness.Exec(t, sender, "sh", "-ec", fmt.Sprintf(`tc qdisc add dev eth0 root handle 1: htb
tc class add dev eth0 parent 1: classid 1:1 htb rate %dbps quantum 1500
tc qdisc add dev eth0 parent 1:1 pfifo limit 1000
filter='tc filter add dev eth0 parent 1: protocol ip'
$filter prio 1 u32 match ip dst "${0%%.*}.1" match ip sport 5432 0xffff flowid 1:0
for end in sport dport; do $filter prio 2 u32 match ip dst "$1" match ip $end %d 0xffff flowid 1:1; done`,
		bytesPerSecond, port), sender.Address.String(), network)
	return undoLater(t, sender, "tc", "qdisc", "del", "dev", "eth0", "root")
}

// resumeShells continues a child that was stopped while it still had its parent's command line, as restore_command has.
const resumeShells = `parents=$(pgrep -d, -f "$PATTERN") && pkill -CONT -P "$parents" -x sh`

// Starve lets the processes whose command line matches run for only so long in each second, future ones too. One
// whose title no longer matches runs freely.
func Starve(t *testing.T, h *lab.Host, pattern string, share time.Duration) (lift func()) {
	t.Helper()
	return repeatOnHost(t, h, pattern, fmt.Sprintf(`for i in 1 2 3 4 5; do pkill -STOP -f "$PATTERN"; sleep 0.2; done
`+resumeShells+`
pids=$(pgrep -f "$PATTERN") && { kill -CONT $pids; sleep %.4f; kill -STOP $pids; }
for pid in $pids; do pgrep -f "$PATTERN" | grep -qx $pid || kill -CONT $pid; done`, share.Seconds()))
}

// Freeze stops the processes whose command line matches, future ones too.
func Freeze(t *testing.T, h *lab.Host, pattern string) (thaw func()) {
	t.Helper()
	return repeatOnHost(t, h, pattern, `pkill -STOP -f "$PATTERN"; sleep 0.1`)
}

// repeatOnHost passes the pattern on no command line, or the script could stop itself or systemd-run. The
// processes are stopped when it returns.
func repeatOnHost(t *testing.T, h *lab.Host, pattern, script string) (end func()) {
	t.Helper()
	unit := fmt.Sprintf("throttle-%d", time.Now().UnixNano())
	_, err := h.Feed(t.Context(), strings.NewReader(pattern), "sh", "-c",
		`PATTERN=$(cat); export PATTERN; pkill -STOP -f "$PATTERN"; exec "$0" "$@"`,
		"systemd-run", "--collect", "--unit="+unit, "--setenv=PATTERN", "--setenv=SCRIPT="+script,
		"--property=RuntimeMaxSec=20min", "sh", "-c", `while :; do eval "$SCRIPT"; done`)
	harness.Must(t, err)
	// Two commands, since the running unit would stop one that has the pattern in its command line.
	resume := undoLater(t, h, "sh", "-c", `PATTERN=$0; pkill -CONT -f "$0"; `+resumeShells+`; :`, pattern)
	stop := undoLater(t, h, "systemctl", "stop", unit)
	return func() {
		stop()
		resume()
	}
}

func undoLater(t *testing.T, h *lab.Host, argv ...string) func() {
	undo := sync.OnceFunc(func() {
		if _, err := h.Exec(context.WithoutCancel(t.Context()), argv...); err != nil {
			t.Errorf("cannot end the throttle on %s: %v", h.Name, err)
		}
	})
	t.Cleanup(undo)
	return undo
}
