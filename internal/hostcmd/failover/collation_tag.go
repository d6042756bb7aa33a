package failover

// Only root can change Patroni's configuration. So the watch exits with a code that stands for the tag that it wants,
// and its unit's ExecStopPost passes that code to Retag.

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/internal/run/local"
	"github.com/pgrun/pgrun/modules"
)

// RetagExitCodes lists the watch's exit codes for the values of listTagValues.
const RetagExitCodes = "10 11 12 13"

const firstRetagCode = 10

func listTagValues() []pgcollation.Providers {
	return []pgcollation.Providers{{}, {Glibc: true}, {ICU: true}, {Glibc: true, ICU: true}}
}

// retagPause keeps a watch whose request has no effect from exiting all the time.
const retagPause = 30 * time.Second

// chooseRetagCode returns the code to exit with, or 0 if the watch goes on.
func (m *member) chooseRetagCode(wanted pgcollation.Providers) int {
	if wanted.String() == m.Tags.Differs {
		return 0
	}
	code := firstRetagCode + slices.Index(listTagValues(), wanted)
	socketDir, _, _ := strings.Cut(m.PostgreSQL.Parameters.SocketDir, ",")
	request := socketDir + "/.pgrun-retag"
	if last, err := os.Stat(request); err == nil && last.Size() == int64(code) && time.Since(last.ModTime()) < retagPause {
		return 0
	}
	if os.WriteFile(request, make([]byte, code), 0o600) != nil {
		return 0
	}
	return code
}

// Retag returns the command `retag-member EXIT_STATUS`, which ignores any other status than RetagExitCodes.
func Retag() helper.Command {
	return helper.Command{Name: "retag-member", Needs: 1, Run: func(ctx context.Context, args []string, _ helper.Stdio,
	) (int, error) {
		code, _ := strconv.Atoi(args[0])
		if code < firstRetagCode || code >= firstRetagCode+len(listTagValues()) {
			return 0, nil
		}
		return 0, retagMember(ctx, listTagValues()[code-firstRetagCode])
	}}
}

func retagMember(ctx context.Context, differing pgcollation.Providers) error {
	isChanged, err := editFile(configPath, func(text string) string { return pgcollation.SetTag(text, differing) })
	if err != nil || !isChanged {
		return err
	}
	host := local.New(local.Options{})
	defer host.Close()
	patroni := modules.Service{Name: "patroni.service", Reload: []string{configPath}}
	if err := host.Job(ctx, patroni.Name, "reload"); err != nil {
		return err
	}
	return patroni.MarkLoaded(ctx, host, patroni.Reload)
}
