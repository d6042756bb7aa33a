package region

import (
	"context"
	"os"

	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/hostcmd/replica"
)

// CopySource returns the command with which Patroni clones a member of a standby cluster. It takes the options
// of replica.New. The command writes new configuration files, because those of the source
// server are meant for another host and may be outside the copied data directory.
func CopySource() helper.Command {
	run := func(ctx context.Context, args []string, std helper.Stdio) (int, error) {
		c := replica.New(args, std.Err)
		if err := c.FromServer(ctx, args[0]); err != nil {
			return 1, err
		}
		return 0, resetConfiguration(c.Data)
	}
	return helper.Command{Name: "copy-source", Needs: 1, Run: run}
}

// baseConfiguration has the essential settings that initdb would have written.
const baseConfiguration = `# Written by pgrun for the copy of a source. Its settings belong in postgres.parameters.
datestyle = 'iso, mdy'
lc_messages = 'C'
timezone = 'Etc/UTC'
log_timezone = 'Etc/UTC'
default_text_search_config = 'pg_catalog.english'
`

func resetConfiguration(data string) error {
	for _, name := range []string{"postgresql.conf", "postgresql.base.conf", "postgresql.auto.conf", "recovery.signal"} {
		if err := osfile.Remove(data + "/" + name); err != nil {
			return err
		}
	}
	ident, err := os.OpenFile(data+"/pg_ident.conf", os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		return err
	}
	if err := ident.Close(); err != nil {
		return err
	}
	if err := os.WriteFile(data+"/postgresql.auto.conf", nil, 0o600); err != nil {
		return err
	}
	return os.WriteFile(data+"/postgresql.conf", []byte(baseConfiguration), 0o600)
}
