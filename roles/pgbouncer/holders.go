package pgbouncer

import (
	"bytes"
	"context"
	"encoding/csv"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/runner"
)

// showHolders is the action queries.Holders.
func (r *Role) showHolders(ctx context.Context, o *runner.Observer) (answer []queries.Holder, _ error) {
	clients, err := r.listClients(ctx, o)
	if err != nil {
		return answer, err
	}
	holders := holderCounts{}
	holders.addClients(clients)
	return queries.KeepLargest(slices.Collect(maps.Values(holders))), nil
}

// holderCounts has each holder with its counts, by the holder without them.
type holderCounts map[queries.Holder]queries.Holder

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
		key := queries.Holder{Address: client["addr"], Role: client["user"], Application: application, IsPooled: true}
		h := key
		h.Count, h.Idle = counts[key].Count+1, counts[key].Idle
		if client["link"] == "" && client["state"] != "waiting" {
			h.Idle++
		}
		counts[key] = h
	}
}
