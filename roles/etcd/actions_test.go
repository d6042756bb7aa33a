package etcd

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func threeHealthy(me string) *simulator { return newSimulator(me, "db1", "db2", "db3") }

func TestGate(t *testing.T) {
	for name, c := range map[string]struct {
		break_ func(*simulator)
		want   string
	}{
		"all healthy": {func(*simulator) {}, ""},
		"one is down": {func(s *simulator) { s.Member("db2").Up = false },
			"db2 is not healthy: http://10.0.0.2:2379: connection refused"},
		"no quorum": {func(s *simulator) { s.Member("db2").Up, s.Member("db3").Up = false, false }, "no leader"},
		"one lags": {func(s *simulator) { s.Member("db2").Applied = 400 },
			"db2 has applied entry 400, but the leader is at entry 1000"},
		"a learner": {func(s *simulator) { s.Member("db2").Learner = true }, "db2 is still a learner"},
		"one is not ours": {func(s *simulator) { s.Members[1] = oldMember() },
			"the inventory does not have it in the group etcd: it counts toward the quorum: " +
				"bring old back into the inventory; or take it out of the cluster: `pgrun remove-node.yml -e host=old`"},
		"nobody leads":    {func(s *simulator) { s.Leader = 0 }, "db1 has no leader"},
		"one never began": {func(s *simulator) { s.Member("db3").ClientURLs = nil }, "db3 is not healthy: never started"},
	} {
		t.Run(name, func(t *testing.T) {
			s := threeHealthy("db1")
			c.break_(s)
			h := fake.New()
			s.serveOn(h)
			o := newInventory("").Observer(t, "db1", Name, h)
			err := newInventory("").Action(t, "db1", Name, "restart").Gate(t.Context(), o)
			if c.want == "" && err != nil || c.want != "" && (!runner.IsRefused(err) || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("%v, want %q", err, c.want)
			}
		})
	}
}

func TestRankPutsTheLeaderLast(t *testing.T) {
	for name, want := range map[string]int{"db1": 0, "db2": 0, "db3": 1} {
		s := threeHealthy(name)
		h := fake.New()
		s.serveOn(h)
		rank, err := newInventory("").Action(t, name, Name, "restart").Rank(t.Context(), newInventory("").Observer(t, name,
			Name, h))
		if err != nil || rank != want {
			t.Errorf("%s has rank %d, %v; want %d", name, rank, err, want)
		}
	}
}

func TestStatus(t *testing.T) {
	s := threeHealthy("db3") // the leader
	h := asMember(t, s, "")
	look := func() string {
		status, err := newInventory("").Action(t, "db3", Name, "status").Show(t.Context(), newInventory("").Observer(t, "db3",
			Name, h))
		return fmt.Sprint(roletest.Facts(status), append(roletest.Causes(status), roletest.Faults(status)...), err)
	}
	if got := look(); got != "[{role leader} {data 0.0 of 8590 MB} {version 3.5.16}] [] <nil>" {
		t.Error(got)
	}
	s.Member("db2").Up = false
	if got := look(); !strings.Contains(got, "db2 is not healthy") {
		t.Error(got)
	}
	s.Member("db3").Errors = []string{"memberID:3 alarm:NOSPACE "}
	if got := look(); !strings.Contains(got, "etcd is full (alarm NOSPACE)") ||
		!strings.Contains(got, "disarm the alarm, run `pgrun site.yml`") {
		t.Error(got)
	}
	s.Member("db3").Errors, s.Member("db3").Size = nil, 8<<30
	if got := look(); !strings.Contains(got, "etcd has used 100 % of its quota") {
		t.Error(got)
	}
}

func TestRestartIsDueAfterAChange(t *testing.T) {
	s := threeHealthy("db3") // the leader
	h := asMember(t, s, "")
	restart := newInventory("").Action(t, "db3", Name, "restart")
	if why, err := restart.Due(t.Context(), newInventory("").Observer(t, "db3", Name, h)); err != nil || why != "" {
		t.Fatalf("nothing changed, but it is due: %q, %v", why, err)
	}
	changed := newInventory("log_level: warn")
	if steps, err := changed.Apply(t, "db3", Name, h, false); err != nil || slices.Contains(steps.Changed(), "service etcd.service") {
		t.Fatalf("%v\n%s", err, steps)
	}
	why, err := restart.Due(t.Context(), changed.Observer(t, "db3", Name, h))
	if err != nil || why != "/etc/etcd/etcd.yml changed since etcd started" {
		t.Fatalf("due: %q, %v", why, err)
	}
	target, steps := changed.Target(t, "db3", Name, h, false)
	if err := changed.Action(t, "db3", Name, "restart").Do(t.Context(), target); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	if s.Leader == 3 || !slices.Contains(s.Calls, "/v3/maintenance/transfer-leadership") {
		t.Errorf("it restarted while it led: %v\n%s", s.Calls, steps)
	}
	if !strings.Contains(h.Log(), "job restart") {
		t.Errorf("no restart:\n%s", h.Log())
	}
	if why, err := restart.Due(t.Context(), changed.Observer(t, "db3", Name, h)); err != nil || why != "" {
		t.Errorf("still due: %q, %v", why, err)
	}
}

func TestUpgrade(t *testing.T) {
	s := threeHealthy("db1")
	h := asMember(t, s, "")
	h.Offer(
		fake.Package{Name: "etcd-server", Version: "3.5.33-1", Files: map[string]string{packageSums: "new\n"}},
		fake.Package{Name: "etcd-client", Version: "3.5.33-1"},
	)
	upgrade := newInventory("").Action(t, "db1", Name, "upgrade")
	why, err := upgrade.Due(t.Context(), newInventory("").Observer(t, "db1", Name, h))
	if err != nil || !strings.Contains(why, "etcd-server is 3.5.16-4, not 3.5.33-1") {
		t.Fatalf("due: %q, %v", why, err)
	}
	target, steps := newInventory("").Target(t, "db1", Name, h, false)
	if err := upgrade.Do(t.Context(), target); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	if !strings.Contains(h.Log(), "job restart") {
		t.Errorf("the new version does not run:\n%s", h.Log())
	}
	if why, err := upgrade.Due(t.Context(), newInventory("").Observer(t, "db1", Name, h)); err != nil || why != "" {
		t.Errorf("a second upgrade is due: %q, %v", why, err)
	}
}

// The upgrade finds the packages that download has fetched.
func TestDownloadFetchesWhatTheUpgradeInstalls(t *testing.T) {
	h := asMember(t, threeHealthy("db1"), "")
	h.Offer(
		fake.Package{Name: "etcd-server", Version: "3.5.33-1"},
		fake.Package{Name: "etcd-client", Version: "3.5.33-1"},
	)
	target, steps := newInventory("").Target(t, "db1", Name, h, false)
	if err := newInventory("").Action(t, "db1", Name, "download").Do(t.Context(), target); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	for _, name := range []string{"etcd-server", "etcd-client"} {
		if _, err := h.Lstat(t.Context(), "/var/cache/apt/archives/"+
			versions.ArchiveName(name, "3.5.33-1", "amd64")); err != nil {
			t.Errorf("%v\n%s", err, steps)
		}
	}
}

func TestValidate(t *testing.T) {
	for section, want := range map[string]string{
		"":                                 "",
		"election_timeout: 400":            "problem: election_timeout: 400 ms is less than 5 heartbeats of 100 ms",
		"data_dir: var/lib":                "problem: data_dir:",
		"data_dir: /data/a b":              "problem: data_dir: \"/data/a b\" has a character",
		"peer_port: 2379":                  "problem: peer_port: 2379 is the port of etcd for its clients (etcd.client_port) on this host too",
		"client_port: 70000":               "problem: client_port: 70000",
		"quota_mb: 1":                      "problem: quota_mb:",
		"log_level: loud":                  "problem: log_level:",
		"bootstrap_without: [db9]":         `problem: bootstrap_without[0]: "db9" is not a host`,
		"bootstrap_without: [db1,db2]":     "",
		"bootstrap_without: [db1,db2,db3]": "problem: bootstrap_without: names all members",
		"compaction_retention: 1s":         "problem: compaction_retention:",
	} {
		got := strings.Join(newInventory(section).Validate(t, "db1", Name).Lines(), "\n")
		if want == "" && got != "" || !strings.HasPrefix(got, want) {
			t.Errorf("%q reports %q, want %q", section, got, want)
		}
	}
}

func TestNumberOfMembersIsWarnedOfOnce(t *testing.T) {
	two := newInventory("")
	two.Hosts = two.Hosts[:2]
	one := newInventory("")
	one.Hosts = one.Hosts[:1]
	if got := one.Validate(t, "db1", Name).Lines(); len(got) != 1 || !strings.Contains(got[0], "one etcd member") {
		t.Errorf("one member: %q", got)
	}
	if got := two.Validate(t, "db1", Name).Lines(); len(got) != 1 ||
		!strings.Contains(got[0], "2 etcd members survive only as many failures as 1") {
		t.Errorf("two members: %q", got)
	}
	if got := two.Validate(t, "db2", Name).Lines(); len(got) != 0 {
		t.Errorf("told twice: %q", got)
	}
}

// A drill kills the leader, and keeps it down if the others have a quorum.
func TestADrillKillsTheLeader(t *testing.T) {
	for name, want := range map[string]string{"db1": "", "db3": "it is the etcd leader"} {
		s, in := threeHealthy(name), newInventory("")
		in.Given = map[string]string{"kill": "etcd"}
		h := fake.New()
		s.serveOn(h)
		h.SetUnit(modules.Unit{Name: unit, ActiveState: "active"})
		h.Say("", "systemd-run")
		h.Say("", "systemctl")
		strike := in.Action(t, name, Name, platform.ActionStrike)
		if why, err := strike.Due(t.Context(), in.Observer(t, name, Name, h)); err != nil || why != want {
			t.Errorf("%s: %q, %v", name, why, err)
		}
		target, steps := in.Target(t, name, Name, h, false)
		if err := strike.Do(t.Context(), target); err != nil || !strings.Contains(h.Log(), "--signal=KILL etcd.service") || !strings.Contains(h.Log(), "job stop etcd.service") {
			t.Errorf("%v\n%s\n%s", err, steps, h.Log())
		}
	}
}
