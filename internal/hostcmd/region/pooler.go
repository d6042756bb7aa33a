package region

import (
	"context"
	"encoding/csv"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/modules/quote"
)

// Pooler is the JSON file that Endpoints.Pooler names. It is a stored format.
type Pooler struct {
	// Consoles has one command per PgBouncer process. It runs as postgres, with a statement as its last argument.
	Consoles [][]string `json:"consoles"`
	// Hold is the unit that is active while PgBouncer is paused for maintenance.
	Hold string `json:"hold"`
}

func readPooler(path string) (p Pooler) {
	_ = osfile.ReadJSON(path, &p) // the host may have none
	return p
}

func (e Endpoints) holdsClients(ctx context.Context) bool {
	unit := readPooler(e.Pooler).Hold
	return unit != "" && exec.CommandContext(ctx, "systemctl", "is-active", "--quiet", unit).Run() == nil
}

// reset drops the pools of the listed databases, so that clients do not wait indefinitely for a server.
func (p Pooler) reset(ctx context.Context, list func(ctx context.Context, console []string) []string) {
	for _, console := range p.Consoles {
		for _, database := range list(ctx, console) {
			name := quote.Identifier(database)
			// KILL also clears a cached login failure, which would reject the first client after the ports reopen.
			if _, err := runAtConsole(ctx, console, "KILL "+name); err == nil {
				// if this fails, pgrun status reports the pause
				_, _ = runAtConsole(context.WithoutCancel(ctx), console, "RESUME "+name)
			}
		}
	}
}

// queryConsole ignores errors: a stopped PgBouncer has no pools, and a paused one is reset when it is resumed.
func queryConsole(ctx context.Context, console []string, statement string) (header []string, rows [][]string) {
	listed, _ := runAtConsole(ctx, console, statement)
	reader := csv.NewReader(strings.NewReader(listed))
	header, _ = reader.Read()
	rows, _ = reader.ReadAll()
	return header, rows
}

func listDatabases(ctx context.Context, console []string) []string {
	_, rows := queryConsole(ctx, console, "SHOW DATABASES")
	return lists.Map(rows, func(row []string) string { return row[0] })
}

// listUnserved returns the databases that may have a cached login failure: they have pools, but no server. A pooler
// behind a balancer that has opened first may already serve the others.
func listUnserved(ctx context.Context, console []string) (names []string) {
	header, rows := queryConsole(ctx, console, "SHOW POOLS")
	isServed := map[string]bool{}
	for _, row := range rows {
		for i, column := range header {
			if slices.Contains([]string{"sv_active", "sv_idle", "sv_used"}, column) && row[1] != "pgbouncer" {
				isServed[row[0]] = isServed[row[0]] || row[i] != "0"
			}
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(isServed)), func(name string) bool { return isServed[name] })
}

func runAtConsole(ctx context.Context, console []string, statement string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	args := slices.Concat([]string{"-u", "postgres", "--"}, console, []string{statement})
	out, err := exec.CommandContext(ctx, "runuser", args...).Output()
	return string(out), err
}
