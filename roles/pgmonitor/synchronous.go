package pgmonitor

import (
	"fmt"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// synchronous tells the monitor hosts whether commits should wait for a standby. Neither Patroni's
// metrics nor PostgreSQL tell a mode that is off from a standby that is missing.
func synchronous(v *runner.View) modules.File {
	const name = "pgrun_synchronous_mode"
	value := "0"
	if mode := rest.SynchronousMode(v); mode != "" && mode != "off" && rest.Undelayed(v) > 1 {
		value = "1"
	}
	return modules.File{
		Path: TextFiles + "/synchronous.prom", Attributes: modules.Root(0o644),
		Content: gauge(name, "Whether the inventory wants a synchronous standby.") + name + " " + value + "\n" + delay(v),
	}
}

// delay tells that the host is a delayed replica. It does not come from PostgreSQL's exporter, whose
// role a new delayed replica gets only after the delay.
func delay(v *runner.View) string {
	const name = "pgrun_replay_delay_seconds"
	d := rest.Delay(v.Host)
	if d == 0 {
		return ""
	}
	return gauge(name, "By how much the inventory delays this replica.") +
		fmt.Sprintf("%s{member=%q} %g\n", name, v.Host.Name, d.Seconds())
}
