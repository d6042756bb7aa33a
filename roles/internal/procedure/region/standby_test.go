package region_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/fence"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/runner"
)

func bareFollower() standbykit.Follower {
	return standbykit.Follower{
		Member:    member.Member{Namespace: "/service"},
		Bootstrap: func(context.Context, *runner.Observer) (settings.Map, error) { return settings.Map{"ttl": 30}, nil },
	}
}

// replaceHosts gives a cluster new hosts, without data and without Patroni.
func (w *world) replaceHosts(s *side) {
	for _, m := range w.members {
		if m.side == s {
			m.hasPatroni, m.runs = false, false
			for _, file := range m.Tree(m.dataDir()) {
				m.Delete(file)
			}
		}
	}
	for _, key := range s.etcd.Keys() {
		etcd := s.etcd.Client()
		if err := etcd.Delete(w.t.Context(), []byte(key)); err != nil {
			w.t.Fatal(err)
		}
	}
}

func TestSeed(t *testing.T) {
	for name, c := range map[string]struct {
		arrange   func(w *world)
		host      string
		isStandby bool
		err       string
	}{
		"a new standby cluster": {arrange: func(w *world) { w.replaceHosts(w.milan) }, host: "db4", isStandby: true},
		"without its source": {arrange: func(w *world) { w.replaceHosts(w.milan); w.powerOff(w.paris) }, host: "db4",
			err: "none of its members responds as the primary"},
		"a new source": {arrange: func(w *world) { w.replaceHosts(w.paris); w.replaceHosts(w.milan) }, host: "db1"},
		"a lost source beside its standby": {arrange: func(w *world) { w.replaceHosts(w.paris) }, host: "db1",
			err: "Patroni would bootstrap an empty cluster"},
		"a lost source after the failover": {arrange: func(w *world) {
			w.powerOff(w.paris)
			w.failOver("milan").wantSuccess()
			w.replaceHosts(w.paris)
		}, host: "db1", isStandby: true},
		"an old Patroni": {arrange: func(w *world) {
			w.member("db1").Install(fake.Package{Name: "patroni", Version: "3.0.2-1"})
		}, host: "db1", err: "need Patroni 4.0"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				c.arrange(w)
				target, _ := w.newTarget(c.host)
				err := bareFollower().Seed(t.Context(), target)
				if (err != nil) != (c.err != "") {
					t.Fatalf("the error is %v, want %q", err, c.err)
				}
				if c.err != "" && !strings.Contains(err.Error(), c.err) {
					t.Errorf("the error is %v, want %q", err, c.err)
				}
				if got := w.member(c.host).side.readRecord(); got.Standby() != c.isStandby {
					t.Errorf("etcd has %+v", got)
				}
			})
		})
	}
}

func TestInstanceDoesNotWaitForALeaderThatItsInventoryLacks(t *testing.T) {
	for name, c := range map[string]struct{ isUnattended, isLeaderListed, waits bool }{
		"an instance":             {isUnattended: true},
		"a leader that is silent": {isUnattended: true, isLeaderListed: true, waits: true},
		"an operator's run":       {waits: true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.replaceHosts(w.milan)
				all := w.members
				w.member("db1").hasPatroni = false
				if !c.isLeaderListed {
					w.members = all[1:]
				}
				in := w.newInventory(w.milan)
				w.members = all
				in.Unattended = c.isUnattended
				target, _ := in.Target(t, "db4", "patroni", w.member("db4").Host, false)
				began := time.Now()
				err := bareFollower().Seed(t.Context(), target)
				if took := time.Since(began); err == nil || (took >= target.Patience) != c.waits {
					t.Errorf("after %s: %v", took, err)
				}
			})
		})
	}
}

func TestSiteNeverChangesThePrimaryCluster(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.runPlaybook(switchover, "to=milan").wantSuccess()
		for host, isStandby := range map[string]bool{"db1": true, "db4": false} {
			target, _ := w.newTarget(host)
			wanted, err := bareFollower().Settings(t.Context(), target.Observer)
			if err != nil {
				t.Fatal(err)
			}
			if (wanted["standby_cluster"] != nil) != isStandby {
				t.Errorf("%s wants %v", host, wanted)
			}
			if err := bareFollower().Refuse(t.Context(), target); err != nil {
				t.Errorf("%s: %v", host, err)
			}
		}
	})
}

func TestSiteIsRefused(t *testing.T) {
	for want, arrange := range map[string]func(w *world){
		"the inventory no longer declares it as one": func(w *world) { w.milan.sections["cluster"] = "{name: milan}" },
		"has data of its own": func(w *world) {
			w.milan.patchConfig(
				`{"standby_cluster": null, "pgrun": null}`)
		},
		"milan is fenced": func(w *world) { w.member("db4").Put(fencedMark, "") },
	} {
		inWorld(t, func(t *testing.T, w *world) {
			arrange(w)
			target, _ := w.newTarget("db4")
			outcome{t: t, err: bareFollower().Refuse(t.Context(), target)}.wantRefused(want)
		})
	}
}

func TestFencingComesAndGoesWithThePartner(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m := w.member("db1")
		m.PutDir("/etc/patroni", modules.Root(0o755))
		m.SetUnit(modules.Unit{Name: "pgrun-fence.timer", LoadState: "loaded", ActiveState: "inactive"})
		target, _ := w.newTarget("db1")
		if err := fence.Ensure(t.Context(), target); err != nil {
			t.Fatal(err)
		}
		wantParts(t, m.Content("/etc/patroni/fencing.json"), "10.0.0.4:8008/config", "10.0.0.5:8008/config", m.dataDir())
		wantParts(t, fence.MayLead(target.View, "sh -c 'true'"), "superseded /etc/patroni/fencing.json; test $? -ne 6")

		w.stretchParis()
		target, _ = w.newTarget("db1")
		if err := fence.Ensure(t.Context(), target); err != nil {
			t.Fatal(err)
		}
		timer, _ := m.Unit(t.Context(), "pgrun-fence.timer")
		if timer.Running() || m.Content("/etc/patroni/fencing.json") != "" {
			t.Errorf("fencing is still there:\n%s", m.Log())
		}
	})
}

func TestTheWaitForTheFirstCopyFailsWithItsError(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m := w.member("db4")
		target, _ := w.newTarget("db4")
		if err := standbykit.AwaitCopy(t.Context(), target); err != nil {
			t.Errorf("with a standby leader: %v", err)
		}
		m.Serve("GET", "http://10.0.0.4:8008/patroni", 503, `{"state": "creating replica"}`)
		m.Say(strings.Repeat("pg_basebackup: error: no space left\n", 3), "journalctl")
		outcome{t: t, err: standbykit.AwaitCopy(t.Context(), target)}.wantFailure("the copy of paris has failed",
			"no space left")
	})
}
