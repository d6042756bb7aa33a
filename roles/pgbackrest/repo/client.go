package repo

import (
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Lists tells an operator how to see the backups. From 2.59 on, pgBackRest refuses root for all but a restore.
// A backup host tells a database host only of the stanza that it asks for.
const Lists = "`sudo -u postgres pgbackrest info --stanza=CLUSTER` on a database host lists them"

// Client is how a host runs pgBackRest for its cluster.
//
// A guest has a user and a configuration of its own. pgBackRest's server opens whatever folder a
// client names, so only the rights of its user keep one cluster from the backups of another.
type Client struct {
	Stanza string
	Suffix string // see runner.View.Suffix
}

// Of returns the client of this host.
func Of(v *runner.View) Client { return Client{Stanza: v.Cluster, Suffix: v.Suffix()} }

// User returns the user of the system that runs pgBackRest. Its group has the same name.
func (c Client) User() string {
	if c.Suffix == "" {
		return postgres.Superuser
	}
	return "pgbackrest" + c.Suffix
}

// Dir returns the folder with the configuration, and with pgrun's programs for pgBackRest.
func (c Client) Dir() string { return "/etc/pgbackrest" + c.Suffix }

// Config returns the file with the configuration.
func (c Client) Config() string { return c.Dir() + "/pgbackrest.conf" }

// Env returns the variables with which pgBackRest finds that file. An option would not do: the
// server reads the configuration again for each client, with the options of that client.
func (c Client) Env() []string {
	if c.Suffix == "" {
		return nil
	}
	return []string{"PGBACKREST_CONFIG=" + c.Config()}
}

// Command returns a command of pgBackRest for the stanza.
func (c Client) Command(deadline time.Duration, command string, args ...string) modules.Command {
	return modules.Command{Argv: append([]string{"pgbackrest", command, "--stanza=" + c.Stanza}, args...), Env: c.Env(), User: c.User(), Deadline: deadline}
}
