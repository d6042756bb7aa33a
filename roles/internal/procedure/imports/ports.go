package imports

import (
	"context"
	"encoding/json"
	"time"

	hostcmd "github.com/pgrun/pgrun/internal/hostcmd/region"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/runner"
)

// setClosed tells the hosts' timers whether to reject clients.
func setClosed(ctx context.Context, h modules.Host, t *runner.Target, m member.Member, isClosed bool) error {
	return updatePortsFlag(ctx, h, t, m, func(live hostcmd.ImportFlag) (*hostcmd.ImportFlag, bool) {
		// The time keeps the serial rising from one import to the next.
		next := &hostcmd.ImportFlag{IsClosed: isClosed, Serial: max(live.Serial+1, time.Now().UnixMilli())}
		return next, live.Serial == 0 || live.IsClosed != isClosed
	})
}

// forgetClosed removes the flag, which leaves the ports open.
func forgetClosed(ctx context.Context, h modules.Host, t *runner.Target, m member.Member) error {
	return updatePortsFlag(ctx, h, t, m, func(live hostcmd.ImportFlag) (*hostcmd.ImportFlag, bool) {
		return nil, live.Serial != 0
	})
}

// updatePortsFlag returns once this member reports the change, so that the next play sees it.
//
// Bounded: the patch wakes the member's HA loop.
func updatePortsFlag(ctx context.Context, h modules.Host, t *runner.Target, m member.Member,
	choose func(live hostcmd.ImportFlag) (next *hostcmd.ImportFlag, differs bool),
) error {
	update := func(ctx context.Context, _ modules.Reader) (string, error) {
		config, err := m.API(t.Host).Config(ctx, h)
		if err != nil {
			return "", err
		}
		var record struct{ Import hostcmd.ImportFlag }
		text, _ := json.Marshal(config[settings.RecordKey]) // it was JSON before
		if err := json.Unmarshal(text, &record); err != nil {
			return "", err
		}
		next, differs := choose(record.Import)
		if !differs {
			return "", nil
		}
		patch := patronikit.Patch{settings.RecordKey: patronikit.Patch{"import": next}}
		return "Patroni still reports the former state", m.API(t.Host).PatchConfig(ctx, h, patch)
	}
	return modules.Wait(ctx, h, modules.Until{
		Name: "Patroni has the state of the client ports", Met: update, Every: procedure.FastPoll, Deadline: time.Minute,
	})
}
