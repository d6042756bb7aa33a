package failover

import (
	"context"
	"os"
	"path"
	"strings"
)

// disarmWatchdog turns off a watchdog that a killed Patroni has left running, and reports whether nothing is left to
// do. The next Patroni opens the device only as the leader, so the host would be reset although its primary is gone.
func (m *member) disarmWatchdog(ctx context.Context) (isDone bool) {
	name := path.Base(m.Watchdog.Device)
	if name == "watchdog" { // an alias
		name = "watchdog0"
	}
	state, _ := os.ReadFile("/sys/class/watchdog/" + name + "/state") // without the file there is no watchdog
	if m.Watchdog.Mode == "off" || m.Watchdog.Identity == "" || strings.TrimSpace(string(state)) != "active" {
		return true
	}
	if timeline, err := m.readPrimaryTimeline(ctx); m.findPostmaster() != 0 && (timeline != 0 || err != nil) {
		return false
	}
	// "V" is the magic close character. The device cannot be opened while a Patroni has it.
	device, err := os.OpenFile(m.Watchdog.Device, os.O_WRONLY, 0)
	if err != nil {
		return false
	}
	defer device.Close()
	_, err = device.WriteString("V")
	return err == nil
}
