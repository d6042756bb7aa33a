package failover

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

const (
	keepAll    = `{"type":"logical","pgrun_keep_lost":true}`
	withoutCDC = `{"ignore_slots":[` + keepAll + `]}`
	withCDC    = `{"slots":{"cdc":{"type":"logical"},"import":{"type":"logical"}},
"ignore_slots":[` + keepAll + `,{"name":"cdc","pgrun_keep_lost":true}]`
)

func createSlot(t *testing.T, m *member, name string) {
	t.Helper()
	if err := os.MkdirAll(m.slotPath(name)+"/state", 0o700); err != nil {
		t.Fatal(err)
	}
}

func TestOnlyObsoleteSlotsAreDropped(t *testing.T) {
	f := newFakeCluster(t, `"quorum"`, twoVoters)
	leader, replica := f.member("l"), f.member("a")
	check := func(when string, m *member, slot string, isPrimary, want bool) {
		t.Helper()
		createSlot(t, m, slot)
		if reason, err := m.judgeSlot(f.read(), slot, isPrimary); err != nil || (reason != "") != want {
			t.Errorf("%s: %s on %s: reason %q, error %v", when, slot, m.Name, reason, err)
		}
	}
	f.put("config", withCDC+"}")
	check("permanent", leader, "cdc", true, false)
	check("permanent", replica, "cdc", false, false)
	check("never declared", leader, "feed", true, false)
	check("created on a replica", replica, "local", false, false)
	check("the leader restarts", leader, "feed", false, false)
	f.put(leaderKey, "a")
	check("the successor is not promoted yet", leader, "feed", false, false)
	f.put(termKey, `{"format":1,"leader":"a"}`)
	check("replaced", leader, "feed", false, true)
	check("replaced", leader, "cdc", false, false)
	f.put("config", withoutCDC)
	check("removed", leader, "cdc", false, true)
	check("removed", replica, "cdc", true, true)

	if f.put("config", "{}"); f.read().settings.isDroppingLeftToWatch() {
		t.Error("the watch drops slots by a configuration that has been lost")
	}
}

func TestSlotsAreHeldBackOnlyWhereThatWorks(t *testing.T) {
	const held = `{"postgresql":{"parameters":{"synchronized_standby_slots":"a,b"}},` +
		`"pgrun":{"held_slots":{"slots":"%s","standbys":"a"}}}`
	const free = `{"postgresql":{"parameters":{"synchronized_standby_slots":null}},"pgrun":{"held_slots":null}}`
	for _, x := range []struct {
		patroni     string
		version     int
		isFailover  bool
		patch       string
		wantAltered int
	}{
		{"4.0.7", 170012, false, fmt.Sprintf(held, ""), 1},
		{"4.0.7", 170012, true, fmt.Sprintf(held, "cdc"), 0},
		{"4.1.0", 170012, true, free, 1},
		{"5.0.0", 180004, false, free, 0},
		{"4.0.7", 170006, false, free, 0},
		{"3.0.2", 150014, false, free, 0},
	} {
		f := newFakeCluster(t, `"quorum"`, twoVoters)
		f.put("config", withCDC+"}")
		f.put(membersPrefix+"l", `{"version":"3.3.0"}`)
		f.put(membersPrefix+"a", `{"version":"4.0.7"}`)
		f.put(membersPrefix+"b", `{"version":"`+x.patroni+`"}`)
		patch, wrong := planHold(f.read(), slotServer{Version: x.version, Standbys: "a",
			Slots: []logicalSlot{{Name: "cdc", IsFailover: x.isFailover}, {Name: "import"}, {Name: "feed", IsFailover: true}}})
		if got := string(marshal(patch)); got != x.patch || len(wrong) != x.wantAltered {
			t.Errorf("%+v: patch %s, alters %v", x, got, wrong)
		}
	}
}

func TestAFailoverRecordsTheGapOfASlotThatWasNotHeldBack(t *testing.T) {
	for _, x := range []struct {
		held                          string
		isCopied, isHandedOver, isGap bool
	}{
		{`null`, true, false, true},
		{`null`, true, true, false},
		{`{"slots":"cdc","standbys":"a,b"}`, true, false, false},
		{`{"slots":"cdc","standbys":"b"}`, true, false, true},
		{`{"slots":"","standbys":"a,b"}`, true, false, true},
		{`{"slots":"cdc","standbys":"a,b"}`, false, true, true},
	} {
		f := newFakeCluster(t, `"quorum"`, twoVoters)
		f.put("config", withCDC+`,"pgrun":{"held_slots":`+x.held+`}}`)
		p := proof{member: f.member("a")}
		if x.isCopied {
			createSlot(t, p.member, "cdc")
		}
		if err := p.recordSlotGaps(t.Context(), f.read(), x.isHandedOver); err != nil {
			t.Fatal(err)
		}
		gaps := f.read().settings.Own.Gaps
		if strings.HasPrefix(gaps["cdc"], "the failover to a at ") != x.isGap || gaps["import"] != "" {
			t.Errorf("%+v: the gaps are %v", x, gaps)
		}
	}
}
