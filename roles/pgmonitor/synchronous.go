package pgmonitor

import (
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// synchronous tells the monitor hosts whether commits should wait for a standby. Neither Patroni's
// metrics nor PostgreSQL tell a mode that is off from a standby that is missing.
func synchronous(v *runner.View) modules.File {
	const name = "pgrun_synchronous_mode"
	value := "0"
	if told, ok := rest.PublishedBy(v.Host); ok && told.Synchronous != "off" && v.Size("postgres") > 1 {
		value = "1"
	}
	return modules.File{
		Path: TextFiles + "/synchronous.prom", Attributes: modules.Root(0o644),
		Content: gauge(name, "Whether the inventory wants a synchronous standby.") + name + " " + value + "\n",
	}
}
