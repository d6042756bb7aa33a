package probe

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Slots returns the names of a member's replication slots that are valid. Patroni's REST API does not tell them.
func (p *Probe) Slots(ctx context.Context, h modules.Host, member runner.Peer) ([]string, error) {
	door, ok := member.Door(runner.DoorServer)
	if !ok {
		return nil, fmt.Errorf("%s publishes nothing about its PostgreSQL", member.Name)
	}
	logOut, err := p.logIn(ctx, h)
	defer logOut()
	if err != nil {
		return nil, err
	}
	e := Endpoint{Name: member.Name, Hosts: door.Address.String(), Ports: strconv.Itoa(door.Port), busy: writeDeadline}
	script := p.script(e, `SELECT slot_name FROM pg_catalog.pg_replication_slots
  WHERE wal_status OPERATOR(pg_catalog.<>) 'lost';`)
	script.Remote += " target_session_attrs=any" // the last one counts
	command := script.Command()
	command.Deadline = e.deadline()
	result, err := h.Exec(ctx, command)
	if err != nil {
		return nil, said(err)
	}
	return strings.Fields(string(result.Stdout)), nil
}
