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

	"github.com/pgrun/pgrun/modules"
)

// answer is the deadline for a connection to systemd and for each of its answers. It
// is the default of D-Bus.
const answer = 25 * time.Second

// bus is the connection to systemd. It is opened when it is first needed, and again
// when systemd was re-executed.
type bus struct {
	mu   sync.Mutex
	conn *dbus.Conn
	end  context.CancelFunc
}

func (b *bus) open() (*dbus.Conn, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.conn != nil && b.conn.Connected() {
		return b.conn, nil
	}
	b.drop()
	// The connection ends with its context, so it must not be that of a step.
	ctx, end := context.WithCancel(context.Background())
	dial := dbus.NewSystemConnectionContext
	if os.Geteuid() == 0 { // needs no dbus daemon
		dial = dbus.NewSystemdConnectionContext
	}
	conn, err := within(ctx, answer, dial)
	if err != nil {
		end()
		return nil, modules.Hint(fmt.Errorf("systemd cannot be reached: %w", err),
			"the machine must have been booted with systemd, and pgrun must run as root")
	}
	b.conn, b.end = conn, end
	return conn, nil
}

// within gives dial a deadline, which it does not have itself. A late connection is
// closed when its context ends.
func within(ctx context.Context, limit time.Duration, dial func(context.Context) (*dbus.Conn, error)) (*dbus.Conn, error) {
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
		return nil, fmt.Errorf("it accepted no connection within %s", limit)
	}
}

func (b *bus) drop() {
	if b.conn != nil {
		b.conn.Close()
		b.end()
		b.conn = nil
	}
}

func (b *bus) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.drop()
}

// Unit implements modules.Reader.
func (h *Host) Unit(ctx context.Context, name string) (*modules.Unit, error) {
	if err := begin(ctx); err != nil {
		return nil, err
	}
	type key string
	name = modules.UnitName(name)
	shared, err := modules.Recall(ctx, key(name), func() (*modules.Unit, error) { return h.askUnit(ctx, name) })
	if err != nil {
		return nil, err
	}
	unit := *shared
	unit.DropIns = slices.Clone(unit.DropIns)
	return &unit, nil
}

func (h *Host) askUnit(ctx context.Context, name string) (*modules.Unit, error) {
	bounded, cancel := context.WithTimeout(ctx, answer)
	defer cancel()
	unit, err := h.readUnit(bounded, name)
	if err != nil && bounded.Err() == nil && h.bus.lost() {
		unit, err = h.readUnit(bounded, name)
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil && bounded.Err() != nil:
		return nil, fmt.Errorf("asking systemd about %s: no answer within %s", name, answer)
	case err != nil:
		return nil, fmt.Errorf("asking systemd about %s: %w", name, err)
	}
	return unit, nil
}

// lost reports whether the connection broke, so that a call can be repeated.
func (b *bus) lost() bool {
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
		LoadState:     text(properties["LoadState"]),
		ActiveState:   text(properties["ActiveState"]),
		SubState:      text(properties["SubState"]),
		UnitFileState: text(properties["UnitFileState"]),
		FragmentPath:  text(properties["FragmentPath"]),
		SourcePath:    text(properties["SourcePath"]),
	}
	if id, ok := properties["InvocationID"].([]byte); ok && len(id) > 0 {
		unit.InvocationID = hex.EncodeToString(id)
	}
	unit.Started = started(properties)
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

// started is when a unit's start began, not when the unit became active: a process may read
// its files and then wait for its cluster. It has not read what is written meanwhile.
func started(properties map[string]any) time.Time {
	micros, _ := properties["InactiveExitTimestamp"].(uint64)
	since, _ := properties["InactiveExitTimestampMonotonic"].(uint64)
	if micros == 0 {
		return time.Time{}
	}
	return earlier(time.UnixMicro(int64(micros)), time.Duration(since)*time.Microsecond, time.Now(), uptime()) // a time of this millennium
}

// earlier corrects the time of a start by the time that has passed since. A clock that was
// ahead then, and was set right later, would hide what has changed meanwhile.
func earlier(started time.Time, since time.Duration, now time.Time, uptime time.Duration) time.Time {
	if passed := now.Add(since - uptime); uptime > 0 && started.Sub(passed) > time.Minute {
		return passed
	}
	return started
}

// uptime is the time on the clock that nobody sets; 0 if it cannot be read.
func uptime() time.Duration {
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

// newDropIns returns the drop-ins that systemd has not read yet. systemd does not
// notice a folder of drop-ins that is newer than its last reload. Links are left
// out: systemd never lists one to /dev/null as read.
func newDropIns(name string, known []string) []string {
	var list []string
	folders := []string{"/etc/systemd/system/" + name + ".d"}
	if template, instance, ok := strings.Cut(name, "@"); ok {
		if dot := strings.LastIndexByte(instance, '.'); dot >= 0 {
			folders = append(folders, "/etc/systemd/system/"+template+"@"+instance[dot:]+".d")
		}
	}
	for _, folder := range folders {
		entries, err := os.ReadDir(folder)
		if err != nil { // there is none
			continue
		}
		for _, e := range entries {
			place := folder + "/" + e.Name()
			if e.Type().IsRegular() && strings.HasSuffix(place, ".conf") && !slices.Contains(known, place) {
				list = append(list, place)
			}
		}
	}
	return list
}

func text(value any) string {
	s, _ := value.(string)
	return s
}
