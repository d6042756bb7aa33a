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
	running, err := processesWith(ctx, o, process.Sockets)
	if err != nil {
		return status, err
	}
	holders := holderCounts{}
	for _, p := range running {
		result, err := o.Query(ctx, r.consoleCommand(o.View, p, "SHOW CLIENTS"))
		if err != nil {
			return status, fmt.Errorf("cannot read from PgBouncer's console: %w", err)
		}
		holders.addClients(result.Stdout)
	}
	status.Add(consult.Holders, consult.EncodeHolders(slices.Collect(maps.Values(holders))))
	return status, nil
}

// holderCounts has each holder with its counts, by the holder without them.
type holderCounts map[consult.Holder]consult.Holder

// addClients counts the rows of SHOW CLIENTS. A client is idle if it neither has a server nor waits for one.
func (counts holderCounts) addClients(table []byte) {
	reader := csv.NewReader(bytes.NewReader(table))
	header, _ := reader.Read() // the next row fails too
	for {
		row, err := reader.Read()
		if err != nil { // the end
			return
		}
		client := map[string]string{}
		for i, column := range header {
			client[column] = row[i]
		}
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
