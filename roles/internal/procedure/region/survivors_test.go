package region_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/etcd/lostquorum"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
)

// loseLeader makes db2 the leader of a single cluster and powers it off. It returns the survivor, which runs etcd.
func (w *world) loseLeader() *server {
	w.stretchParis()
	lost, left := w.member("db2"), w.member("db1")
	w.paris.leader, lost.isReached, lost.hasPatroni, lost.runs = "db2", false, false, false
	w.paris.etcd.Put(w.paris.key("leader"), "db2", 0)
	w.runLoops()
	left.Put(left.dataDir()+"/global/pg_control", "control")
	left.Serve("*", "tcp://10.0.0.1:2379", 0, "")
	left.answers["synchronous_standby_names"] = func(modules.Command) (string, error) { return "true", nil }
	return left
}

func (w *world) recoverQuorum(args ...string) outcome {
	return w.runActions([]string{lostquorum.Check, lostquorum.Plan, lostquorum.Start, lostquorum.Promote,
		lostquorum.Serve}, args)
}

func TestSurvivorIsPromoted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.loseLeader()
		w.paris.patchConfig(`{"synchronous_mode_strict": true, "pause": true}`)
		w.recoverQuorum("--check").wantSuccess("db1: is promoted", "may be lost")
		w.wantPrimary("")
		w.recoverQuorum().wantSuccess("db1 has taken over", "may be lost", "run `pgrun site.yml`")
		w.wantPrimary("db1")
		wantParts(t, w.paris.etcd.Value(w.paris.key("config")), `"synchronous_mode_strict":false`)
		if again := w.recoverQuorum().wantSuccess("may be lost"); len(again.changes) > 0 {
			t.Errorf("a second run has changed %q", again.changes)
		}
	})
}

// Patroni 3 does not take strict mode's '*' out of synchronous_standby_names by itself.
func TestSurvivorWithPatroni3Commits(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		left := w.loseLeader()
		left.Install(fake.Package{Name: "patroni", Version: "3.0.2-1"})
		w.paris.patchConfig(`{"synchronous_mode": true, "synchronous_mode_strict": true}`)
		config := func() string { return w.paris.etcd.Value(w.paris.key("config")) }
		isCleared := false
		left.answers["synchronous_standby_names"] = func(modules.Command) (string, error) {
			isCleared = isCleared || strings.Contains(config(), `"synchronous_mode":false`)
			return strconv.FormatBool(isCleared), nil
		}
		w.recoverQuorum().wantSuccess("db1 has taken over")
		wantParts(t, config(), `"synchronous_mode":true`, `"synchronous_mode_strict":false`)
		if again := w.recoverQuorum().wantSuccess(); len(again.changes) > 0 {
			t.Errorf("a second run has changed %q", again.changes)
		}
	})
}

func TestNoSurvivorIsPromotedWhileAMissingMemberResponds(t *testing.T) {
	for _, address := range []string{"10.0.0.2:5432", "10.0.0.2:8008", "10.0.0.3:5432"} {
		inWorld(t, func(_ *testing.T, w *world) {
			left := w.loseLeader()
			left.Put(conf.Path, "postgresql: {pg_hba: [host replication replicator 10.0.0.3/32 scram-sha-256]}\n")
			left.Serve("*", "tcp://"+address, 0, "")
			w.recoverQuorum().wantRefused("still responds", address)
		})
	}
}

func TestNoSurvivorIsPromotedDuringARestore(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.loseLeader()
		w.paris.etcd.Put("/pgrun/paris/restore", `{"procedure": "restore", "what": "the cluster is being restored"}`, 0)
		w.recoverQuorum().wantSuccess("no member is promoted")
		w.wantPrimary("")
	})
}

func TestSurvivorIsPromotedDuringAnImport(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.loseLeader()
		w.paris.etcd.Put("/pgrun/paris/restore", `{"journal": {"procedure": "import"}}`, 0)
		w.recoverQuorum().wantSuccess("db1 has taken over")
		w.wantPrimary("db1")
	})
}
