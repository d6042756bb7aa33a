package region

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/quote"
)

// Pooler is the JSON file that Endpoints.Pooler names. It is a stored format.
type Pooler struct {
	// Consoles has one command per PgBouncer process. It runs as postgres, with a statement as its last argument.
	Consoles [][]string `json:"consoles"`
	// Hold is the unit that is active while PgBouncer is paused for maintenance.
	Hold string `json:"hold"`
}

func (e Endpoints) readPooler() (p Pooler) {
	text, _ := os.ReadFile(e.Pooler) // the host may have none
	_ = json.Unmarshal(text, &p)
	return p
}

func (e Endpoints) holdsClients(ctx context.Context) bool {
	unit := e.readPooler().Hold
	return unit != "" && exec.CommandContext(ctx, "systemctl", "is-active", "--quiet", unit).Run() == nil
}

// resetPooler drops all of PgBouncer's pools, so that clients do not wait indefinitely for a server.
func (e Endpoints) resetPooler(ctx context.Context) {
	for _, console := range e.readPooler().Consoles {
		// Errors are ignored: a stopped PgBouncer has no pools, and a paused one is reset when it is resumed.
		listed, _ := runAtConsole(ctx, console, "SHOW DATABASES")
		rows, _ := csv.NewReader(strings.NewReader(listed)).ReadAll()
		for _, row := range rows[min(1, len(rows)):] {
			name := quote.Identifier(row[0])
			// KILL also clears a cached login failure, which would reject the first client after the ports reopen.
			if _, err := runAtConsole(ctx, console, "KILL "+name); err == nil {
				// if this fails, pgrun status reports the pause
				_, _ = runAtConsole(context.WithoutCancel(ctx), console, "RESUME "+name)
			}
		}
	}
}

func runAtConsole(ctx context.Context, console []string, statement string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	args := slices.Concat([]string{"-u", "postgres", "--"}, console, []string{statement})
	out, err := exec.CommandContext(ctx, "runuser", args...).Output()
	return string(out), err
}
