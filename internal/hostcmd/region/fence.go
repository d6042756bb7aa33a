package region

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/pgrun/pgrun/internal/base/atomicfile"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/guard/partner"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Fencing is the JSON file that Fence and Superseded take. It is a stored format.
type Fencing struct {
	Cluster   string   `json:"cluster"`
	Data      string   `json:"data"`
	Bin       string   `json:"bin"`
	Mark      string   `json:"mark"` // the file that exists while the member is fenced
	Authority string   `json:"authority"`
	Partner   []string `json:"partner"` // the URLs of the other cluster's dynamic configuration
}

// ExitSuperseded is the exit code of Superseded for a member that must not be promoted.
const ExitSuperseded = 6

// Superseded returns the command `superseded SETTINGS`, which fails if the cluster in the other region has taken over.
// Patroni runs it before a promotion.
func Superseded() helper.Command {
	return withFencing("superseded", func(ctx context.Context, f Fencing, _ []string) (int, error) {
		ctx, cancel := context.WithTimeout(ctx, queryTimeout/2) // short, because this check delays every local failover
		defer cancel()
		if f.isMarked() || f.isSuperseded(ctx) {
			return ExitSuperseded, errors.New("the other region has taken over: see `pgrun status`")
		}
		return 0, nil
	})
}

// Fence returns the command `fence SETTINGS [now]`, which a timer runs as root. It stops the local member permanently
// after a failover to the cluster in the other region. The argument "now" stops the member unconditionally, in
// preparation for such a failover.
func Fence() helper.Command {
	return withFencing("fence", func(ctx context.Context, f Fencing, args []string) (int, error) {
		if f.isMarked() || IsStandby(f.Data) || len(args) == 0 && !f.isSuperseded(ctx) {
			return 0, nil
		}
		ended, err := f.stopMember(ctx)
		if err != nil {
			return 1, err
		}
		return 0, atomicfile.Write(f.Mark, []byte(ended.UTC().Format(time.RFC3339Nano)+"\n"), nil)
	})
}

func withFencing(name string, do func(context.Context, Fencing, []string) (int, error)) helper.Command {
	return helper.Command{Name: name, Needs: 1, Run: func(ctx context.Context, args []string, _ helper.Stdio) (int,
		error) {
		var f Fencing
		if err := osfile.ReadJSON(args[0], &f); err != nil {
			return 1, fmt.Errorf("%s: %w: run site.yml to rewrite the file", args[0], err)
		}
		return do(ctx, f, args[1:])
	}}
}

func (f Fencing) isMarked() bool { return osfile.Exists(f.Mark) }

// isSuperseded reports whether the cluster in the other region has taken over: both clusters are primaries, but the
// other one was promoted more recently.
func (f Fencing) isSuperseded(ctx context.Context) bool {
	own, err := readSide(f.Data)
	if err != nil {
		return false // it has no data yet
	}
	return anyMemberMatches(ctx, f.Authority, f.Partner, func(other side) bool {
		return partner.Compare(own.describe(f.Cluster), other.describe(own.Own.Region.Partner)) == partner.Superseded
	})
}

const stopTimeout = 5 * time.Minute

// stopMember stops PostgreSQL directly, because Patroni may be paused or hung. It returns the time at which it
// requested the fast shutdown, which is when PostgreSQL terminates all sessions.
func (f Fencing) stopMember(ctx context.Context) (time.Time, error) {
	run := func(argv ...string) error {
		if out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", argv[0], err, out)
		}
		return nil
	}
	control := func(args ...string) error {
		return run(append([]string{"runuser", "-u", "postgres", "--", f.Bin + "/pg_ctl", "--pgdata=" + f.Data}, args...)...)
	}
	asked := run("systemctl", "stop", "--no-block", "patroni.service")
	_ = control("stop", "--mode=fast", "--no-wait") // it may have stopped already
	ended := time.Now()
	_ = control("stop", "--mode=fast", "--timeout=60")
	// The unit has no stop timeout, and a Patroni that hangs must not keep a second primary alive.
	killer := time.AfterFunc(stopTimeout, func() {
		_ = run("systemctl", "kill", "--kill-who=main", "--signal=KILL", "patroni.service") // it may have just stopped
	})
	stopped := run("systemctl", "disable", "--now", "patroni.service")
	killer.Stop()
	if control("status") == nil { // Patroni has restarted it, or it hangs
		stopped = errors.Join(stopped, control("stop", "--mode=immediate"))
	}
	return ended, errors.Join(asked, stopped)
}
