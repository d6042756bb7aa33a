//go:build linux

package local

import (
	"context"
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	"golang.org/x/sys/unix"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/base/rounds"
	"github.com/pgrun/pgrun/modules"
)

// dbusTimeout limits connecting to systemd and each call to it. The value is the D-Bus default.
const dbusTimeout = 25 * time.Second

// systemdBus is the D-Bus connection to systemd. It is opened on first use, and reopened after systemd is re-executed.
type systemdBus struct {
	mu   sync.Mutex
	conn *dbus.Conn
	end  context.CancelFunc
}

func (b *systemdBus) open() (*dbus.Conn, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.conn != nil && b.conn.Connected() {
		return b.conn, nil
	}
	b.closeLocked()
	// The connection closes when its context ends, so it must not use a step's context.
	ctx, end := context.WithCancel(context.Background())
	dial := dbus.NewSystemConnectionContext
	if os.Geteuid() == 0 { // needs no dbus daemon
		dial = dbus.NewSystemdConnectionContext
	}
	conn, err := dialWithTimeout(ctx, dbusTimeout, dial)
	if err != nil {
		end()
		return nil, modules.Hint(fmt.Errorf("systemd cannot be reached: %w", err),
			"the machine must have been booted with systemd, and pgrun must run as root")
	}
	b.conn, b.end = conn, end
	return conn, nil
}

// dialWithTimeout calls the dial function with a timeout. A connection that arrives too late is closed when its context
// ends.
func dialWithTimeout(ctx context.Context, limit time.Duration, dial func(context.Context) (*dbus.Conn,
	error)) (*dbus.Conn, error) {
	type result struct {
		conn *dbus.Conn
		err  error
	}
	done := make(chan result, 1)
	go func() {
		conn, err := dial(ctx)
		done <- result{conn, err}
	}()
	select {
	case r := <-done:
		return r.conn, r.err
	case <-time.After(limit):
		return nil, fmt.Errorf("connecting timed out after %s", limit)
	}
}

func (b *systemdBus) closeLocked() {
	if b.conn != nil {
		b.conn.Close()
		b.end()
		b.conn = nil
	}
}

func (b *systemdBus) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closeLocked()
}

// Unit implements modules.Reader.
func (h *Host) Unit(ctx context.Context, name string) (*modules.Unit, error) {
	if err := checkContext(ctx); err != nil {
		return nil, err
	}
	type key string
	name = linux.UnitName(name)
	shared, err := rounds.Recall(ctx, key(name), func() (*modules.Unit, error) { return h.queryUnit(ctx, name) })
	if err != nil {
		return nil, err
	}
	unit := *shared
	unit.DropIns = slices.Clone(unit.DropIns)
	return &unit, nil
}

func (h *Host) queryUnit(ctx context.Context, name string) (*modules.Unit, error) {
	bounded, cancel := context.WithTimeout(ctx, dbusTimeout)
	defer cancel()
	unit, err := h.readUnit(bounded, name)
	if err != nil && bounded.Err() == nil && h.bus.isDisconnected() {
		unit, err = h.readUnit(bounded, name)
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil && bounded.Err() != nil:
		return nil, fmt.Errorf("querying systemd for %s: no response within %s", name, dbusTimeout)
	case err != nil:
		return nil, fmt.Errorf("querying systemd for %s: %w", name, err)
	}
	return unit, nil
}

// isDisconnected reports whether the connection broke, in which case a call can be retried.
func (b *systemdBus) isDisconnected() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.conn != nil && !b.conn.Connected()
}

func (h *Host) readUnit(ctx context.Context, name string) (*modules.Unit, error) {
	conn, err := h.bus.open()
	if err != nil {
		return nil, err
	}
	properties, err := conn.GetUnitPropertiesContext(ctx, name)
	if err != nil {
		return nil, err
	}
	unit := &modules.Unit{
		Name:          name,
		LoadState:     asString(properties["LoadState"]),
		ActiveState:   asString(properties["ActiveState"]),
		SubState:      asString(properties["SubState"]),
		UnitFileState: asString(properties["UnitFileState"]),
		FragmentPath:  asString(properties["FragmentPath"]),
		SourcePath:    asString(properties["SourcePath"]),
	}
	if id, ok := properties["InvocationID"].([]byte); ok && len(id) > 0 {
		unit.InvocationID = hex.EncodeToString(id)
	}
	unit.Started = unitStartTime(properties)
	unit.NeedsReload, _ = properties["NeedDaemonReload"].(bool)
	if known, ok := properties["DropInPaths"].([]string); ok && unit.LoadState == "loaded" {
		unread := newDropIns(name, known)
		unit.NeedsReload = unit.NeedsReload || len(unread) > 0
		unit.DropIns = append(known, unread...)
	}
	if strings.HasSuffix(name, ".service") && unit.LoadState == "loaded" {
		unit.MainPID, err = mainPID(ctx, conn, name)
	}
	return unit, err
}

// unitStartTime returns when systemd began to start a unit. The time at which the unit became active would be too late
// for detecting changed files: a service may read its configuration long before then.
func unitStartTime(properties map[string]any) time.Time {
	micros, _ := properties["InactiveExitTimestamp"].(uint64)
	since, _ := properties["InactiveExitTimestampMonotonic"].(uint64)
	if micros == 0 {
		return time.Time{}
	}
	// the values fit in an int64
	return correctStartTime(time.UnixMicro(int64(micros)), time.Duration(since)*time.Microsecond, time.Now(),
		monotonicUptime())
}

// correctStartTime corrects a start time using the monotonic clock. If the wall clock was ahead when the unit started
// and was set back later, files changed since the start would otherwise appear older than the start.
func correctStartTime(started time.Time, since time.Duration, now time.Time, uptime time.Duration) time.Time {
	if passed := now.Add(since - uptime); uptime > 0 && started.Sub(passed) > time.Minute {
		return passed
	}
	return started
}

// monotonicUptime returns the monotonic clock, or 0 if it cannot be read.
func monotonicUptime() time.Duration {
	var now unix.Timespec
	if unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) != nil {
		return 0
	}
	return time.Duration(now.Nano())
}

func mainPID(ctx context.Context, conn *dbus.Conn, name string) (int, error) {
	property, err := conn.GetServicePropertyContext(ctx, name, "MainPID")
	if err != nil {
		return 0, err
	}
	pid, _ := property.Value.Value().(uint32)
	return int(pid), nil
}

// newDropIns returns the drop-ins that systemd has not read yet. systemd does not notice a drop-in directory created
// after its last reload. Symbolic links are skipped, because systemd never lists a link to /dev/null as read.
func newDropIns(name string, known []string) []string {
	var list []string
	dirs := []string{"/etc/systemd/system/" + name + ".d"}
	if template, instance, ok := strings.Cut(name, "@"); ok {
		if dot := strings.LastIndexByte(instance, '.'); dot >= 0 {
			dirs = append(dirs, "/etc/systemd/system/"+template+"@"+instance[dot:]+".d")
		}
	}
	for _, dir := range dirs {
		entries, err := os.ReadDir(dir)
		if err != nil { // the directory does not exist
			continue
		}
		for _, e := range entries {
			place := dir + "/" + e.Name()
			if e.Type().IsRegular() && strings.HasSuffix(place, ".conf") && !slices.Contains(known, place) {
				list = append(list, place)
			}
		}
	}
	return list
}

func asString(value any) string {
	s, _ := value.(string)
	return s
}
