package pgbouncer

import (
	"bytes"
	"context"
	"encoding/csv"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/consult"
	"github.com/pgrun/pgrun/runner"
)

// showHolders is the action consult.Holders.
func (r *Role) showHolders(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	clients, err := r.listClients(ctx, o)
	if err != nil {
		return status, err
	}
	holders := holderCounts{}
	holders.addClients(clients)
	status.Add(consult.Holders, consult.EncodeHolders(slices.Collect(maps.Values(holders))))
	return status, nil
}

// holderCounts has each holder with its counts, by the holder without them.
type holderCounts map[consult.Holder]consult.Holder

// client is a row of SHOW CLIENTS, by column.
type client map[string]string

// listClients returns the clients of all processes.
func (r *Role) listClients(ctx context.Context, o *runner.Observer) (clients []client, _ error) {
	running, err := processesWith(ctx, o, process.Sockets)
	if err != nil {
		return nil, err
	}
	for _, p := range running {
		result, err := o.Query(ctx, r.consoleCommand(o.View, p, "SHOW CLIENTS"))
		if err != nil {
			return nil, fmt.Errorf("cannot read from PgBouncer's console: %w", err)
		}
		clients = append(clients, parseClients(result.Stdout)...)
	}
	return clients, nil
}

func parseClients(table []byte) (clients []client) {
	reader := csv.NewReader(bytes.NewReader(table))
	header, _ := reader.Read() // the next row fails too
	for {
		row, err := reader.Read()
		if err != nil { // the end
			return clients
		}
		c := client{}
		for i, column := range header {
			c[column] = row[i]
		}
		clients = append(clients, c)
	}
}

// addClients counts clients. One is idle if it neither has a server nor waits for one.
func (counts holderCounts) addClients(clients []client) {
	for _, client := range clients {
		application, _, _ := strings.Cut(client["application_name"], " - ") // see application_name_add_host
		key := consult.Holder{Address: client["addr"], Role: client["user"], Application: application, IsPooled: true}
		h := key
		h.Count, h.Idle = counts[key].Count+1, counts[key].Idle
		if client["link"] == "" && client["state"] != "waiting" {
			h.Idle++
		}
		counts[key] = h
	}
}
