package postgres

import (
	"context"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/postgres/tuning"
)

// Server holds the details for connecting to the local server over its Unix socket.
type Server struct {
	Bin    string // the directory of psql
	Data   string
	Socket string
	Port   int // the configured port
	Major  int
	// Account is the OS user that runs the server; "" means postgres.
	Account string
}

// Value converts a setting's value to the format of pg_settings.reset_val: 24576 for 24MB. The postgres binary does the
// conversion. A value that it rejects is returned unchanged.
func (s Server) Value(ctx context.Context, r modules.Reader, name, text string) (string, error) {
	return tuning.Normal(ctx, r, s.Bin+"/postgres", name, text)
}
