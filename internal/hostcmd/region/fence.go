package region

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/pgrun/pgrun/internal/atomicfile"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Fencing is the JSON file that Fence and Superseded take. It is a stored format.
type Fencing struct {
	Cluster   string   `json:"cluster"`
	Data      string   `json:"data"`
	Bin       string   `json:"bin"`
	Mark      string   `json:"mark"` // the file that exists while the member is fenced
	Authority string   `json:"authority"`
	Partner   []string `json:"partner"` // the URLs of the other side's dynamic configuration
}

// ExitSuperseded is the exit code of Superseded for a member that must not be promoted.
const ExitSuperseded = 6

// Superseded is `superseded SETTINGS`, which Patroni runs before it promotes its member.
func Superseded() helper.Command {
	return fencing("superseded", func(ctx context.Context, f Fencing, _ []string) (int, error) {
		ctx, cancel := context.WithTimeout(ctx, askWithin/2) // a failover within the region waits for it
		defer cancel()
		if f.marked() || f.superseded(ctx) {
			return ExitSuperseded, errors.New("the other region has taken over: see `pgrun status`")
		}
		return 0, nil
	})
}

// Fence is `fence SETTINGS [now]`, which a timer runs as root. It stops the member for good if the other side has
// taken over by a failover, or with now, which says that it is about to.
func Fence() helper.Command {
	return fencing("fence", func(ctx context.Context, f Fencing, args []string) (int, error) {
		if f.marked() || IsStandby(f.Data) || len(args) == 0 && !f.superseded(ctx) {
			return 0, nil
		}
		ended, err := f.stop(ctx)
		if err != nil {
			return 1, err
		}
		return 0, atomicfile.Write(f.Mark, []byte(ended.UTC().Format(time.RFC3339Nano)+"\n"), nil)
	})
}

func fencing(name string, do func(context.Context, Fencing, []string) (int, error)) helper.Command {
	return helper.Command{Name: name, Needs: 1, Run: func(ctx context.Context, args []string, _ helper.Stdio) (int, error) {
		var f Fencing
		text, err := os.ReadFile(args[0])
		if err == nil {
			err = json.Unmarshal(text, &f)
		}
		if err != nil {
			return 1, fmt.Errorf("%s: %w: site.yml writes it again", args[0], err)
		}
		return do(ctx, f, args[1:])
	}}
}

func (f Fencing) marked() bool {
	_, err := os.Stat(f.Mark)
	return err == nil
}

// superseded reports whether this member belongs to a primary side, and the other one is a primary with a higher
// epoch. Data from a backup has the epoch of its time, so a standby's counts for nothing.
func (f Fencing) superseded(ctx context.Context) bool {
	own, err := readSide(f.Data)
	if err != nil {
		return false // it has no data yet
	}
	return own.Follows == nil && anySays(ctx, f.Authority, f.Partner, func(other side) bool {
		return other.Follows == nil && other.Own.Region.Partner == f.Cluster &&
			other.Own.Region.Epoch > own.Own.Region.Epoch
	})
}

// stop does not leave PostgreSQL to Patroni, which may be paused or hang. A fast shutdown ends all sessions first:
// stop returns when it was asked for.
func (f Fencing) stop(ctx context.Context) (time.Time, error) {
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
	stopped := run("systemctl", "disable", "--now", "patroni.service")
	if control("status") == nil { // Patroni has started it once more, or it hangs
		stopped = errors.Join(stopped, control("stop", "--mode=immediate"))
	}
	return ended, errors.Join(asked, stopped)
}
