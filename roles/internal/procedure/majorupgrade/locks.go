package majorupgrade

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// From PostgreSQL 19 on, the same value of this setting gives half as much room for locks.
const maxLocks = "max_locks_per_transaction"

func (j *job) isLockRoomHalved() bool { return j.plan.From < 19 && j.plan.To >= 19 }

func (j *job) wantedMaxLocks() int {
	settings, _ := runner.Section[*postgres.Role](j.View).Settings()
	wanted, _ := strconv.Atoi(settings[maxLocks]) // Validate has checked it
	return wanted
}

// warnOfFewerLocks concerns a value in the inventory, since pgrun's default follows the version.
func (j *job) warnOfFewerLocks(s *source) {
	before, _ := strconv.Atoi(s.Settings[maxLocks])
	if j.isLockRoomHalved() && j.wantedMaxLocks() < 2*before {
		j.Warn("from PostgreSQL 19 on, %s gives half as much room for locks: to keep the present room, set it to %d in "+
			"postgres.parameters", maxLocks, 2*before)
	}
}

// raiseMaxLocks changes Patroni's dynamic configuration while all members are stopped. Otherwise the new version would
// start with half the room, and site.yml would interrupt the clients once more to restart it.
func (j *job) raiseMaxLocks(ctx context.Context) error {
	if !j.isLockRoomHalved() {
		return nil
	}
	key, wanted := []byte(j.upgrade.Prefix(j.View)+"config"), j.wantedMaxLocks()
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		kv, _, err := api.Of(j.View, r.Get).Get(ctx, key)
		if err != nil {
			return nil, err
		}
		raised, err := raiseNumber(kv.Value, wanted, "postgresql", "parameters", maxLocks)
		if raised == nil {
			return nil, err
		}
		label := modules.Verb("raise").Of(fmt.Sprintf("%s to %d", maxLocks, wanted))
		return &modules.Change{Summary: strconv.Itoa(wanted), Label: label,
			Apply: func(ctx context.Context, h modules.Host) error {
				_, err := api.Of(j.View, h.Send).Put(ctx, key, raised, 0)
				return err
			}}, nil
	}
	return j.Ensure(ctx, modules.Func{Name: maxLocks + " in etcd", Find: find})
}

// raiseNumber returns the document with a higher number at a path, or nil if the number is missing or high enough.
func raiseNumber(document json.RawMessage, wanted int, path ...string) (json.RawMessage, error) {
	if len(document) == 0 {
		return nil, nil
	}
	if len(path) == 0 {
		if present, _ := strconv.Atoi(strings.Trim(string(document), `"`)); present >= wanted {
			return nil, nil
		}
		return json.Marshal(strconv.Itoa(wanted))
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(document, &fields); err != nil {
		return nil, fmt.Errorf("cannot read Patroni's dynamic configuration: %w", err)
	}
	raised, err := raiseNumber(fields[path[0]], wanted, path[1:]...)
	if raised == nil {
		return nil, err
	}
	fields[path[0]] = raised
	return json.Marshal(fields)
}
