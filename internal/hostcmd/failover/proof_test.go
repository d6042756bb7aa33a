package failover

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const (
	modeQuorum = `"quorum"`
	modeOn     = "true"
	twoVoters  = `{"leader":"l","sync_standby":"a,b","quorum":1}`
	voterA     = `{"leader":"l","sync_standby":"a","quorum":0}`
	voterB     = `{"leader":"l","sync_standby":"b","quorum":0}`
	lAlone     = `{"leader":"l","sync_standby":null,"quorum":0}`
	aAlone     = `{"leader":"a","sync_standby":null,"quorum":0}`
)

// proofCase is a run of pre_promote on a, which has just taken the key of l and is at position 100.
type proofCase struct {
	mode, sync string
	// beforeKey and afterKey change the cluster before and after a takes the key.
	beforeKey, afterKey func(f *fakeCluster)

	isPromoted, isProved bool
	wantHolder, wantSync string
}

func runProofs(t *testing.T, cases map[string]proofCase) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) { synctest.Test(t, c.run) })
	}
}

func (c proofCase) run(t *testing.T) {
	f := newFakeCluster(t, c.mode, c.sync)
	f.runReplica("a", 100)
	if c.beforeKey != nil {
		c.beforeKey(f)
	}
	f.put(leaderKey, "a")
	if c.mode == modeOn { // Patroni's write before pre_promote
		f.put(syncKey, aAlone)
	}
	if c.afterKey != nil {
		c.afterKey(f)
	}
	err := f.member("a").prove(t.Context())
	if (err == nil) != c.isPromoted || err != nil && !errors.Is(err, errRefused) {
		t.Fatalf("the proof returned %v", err)
	}
	after := f.read()
	if (after.Term.Leader == "a") != c.isPromoted || slices.Contains(after.Term.Proved, 1) != c.isProved {
		t.Errorf("the term is %+v", after.Term)
	}
	if sync := string(after.keys[syncKey].Value); after.holder != c.wantHolder || sync != c.wantSync {
		t.Errorf("%s holds the key, and /sync is %s; want %s and %s", after.holder, sync, c.wantHolder, c.wantSync)
	}
	if c.isPromoted && after.keys[syncKey].Revision != after.keys[termKey].Revision {
		t.Error("/sync was not written with the term")
	}
}

// followA has b stream from a.
func followA(lsn int) func(f *fakeCluster) {
	return func(f *fakeCluster) {
		f.runReplica("a", 100, "b")
		f.runReplica("b", lsn)
	}
}

func TestTheProofInQuorumMode(t *testing.T) {
	runProofs(t, map[string]proofCase{
		"the other voter follows": {
			mode: modeQuorum, sync: twoVoters, afterKey: followA(100),
			isPromoted: true, isProved: true, wantHolder: "a", wantSync: twoVoters,
		},
		"the other voter does not follow": {
			mode: modeQuorum, sync: twoVoters, afterKey: func(f *fakeCluster) { f.runReplica("b", 100) },
			wantHolder: "a", wantSync: twoVoters,
		},
		"the other voter confirms a commit just before it follows": {
			mode: modeQuorum, sync: twoVoters, wantHolder: "b", wantSync: twoVoters,
			afterKey: func(f *fakeCluster) {
				f.runReplica("b", 100)
				time.AfterFunc(time.Second, func() { followA(101)(f) })
			},
		},
		"the leader drops its voters just before the term is written": {
			mode: modeQuorum, sync: voterA, wantHolder: "a", wantSync: lAlone,
			afterKey: func(f *fakeCluster) { f.beforeTransaction = func() { f.put(syncKey, lAlone) } },
		},
		"the leader drops a voter after Patroni has set this member's standbys": {
			mode: modeQuorum, sync: twoVoters, afterKey: func(f *fakeCluster) { f.put(syncKey, voterA) },
			isPromoted: true, isProved: true, wantHolder: "a", wantSync: aAlone,
		},
		"the key is lost just before the term is written": {
			mode: modeQuorum, sync: voterA, wantHolder: "l", wantSync: voterA,
			afterKey: func(f *fakeCluster) { f.beforeTransaction = func() { f.put(leaderKey, "l") } },
		},
	})
}

func TestAMemberThatSortsDifferentlyIsTheLastChoice(t *testing.T) {
	tag := func(f *fakeCluster, name string) {
		f.lock.Lock()
		defer f.lock.Unlock()
		f.nodes[name] = strings.Replace(f.nodes[name], `"collation_differs":""`, `"collation_differs":"glibc"`, 1)
	}
	differs := func(lsn int, names ...string) func(*fakeCluster) {
		return func(f *fakeCluster) {
			followA(lsn)(f)
			for _, name := range names {
				tag(f, name)
			}
		}
	}
	runProofs(t, map[string]proofCase{
		"the other voter is level": {
			mode: modeQuorum, sync: twoVoters, afterKey: differs(100, "a"), wantHolder: "b", wantSync: twoVoters,
		},
		"the other voter catches up": {
			mode: modeQuorum, sync: twoVoters, wantHolder: "b", wantSync: twoVoters,
			afterKey: func(f *fakeCluster) {
				differs(99, "a")(f)
				time.AfterFunc(5*time.Second, func() { f.runReplica("b", 100) })
			},
		},
		"the other voter stays behind": {
			mode: modeQuorum, sync: twoVoters, afterKey: differs(99, "a"),
			isPromoted: true, isProved: true, wantHolder: "a", wantSync: twoVoters,
		},
		"both differ": {
			mode: modeQuorum, sync: twoVoters, afterKey: differs(100, "a", "b"),
			isPromoted: true, isProved: true, wantHolder: "a", wantSync: twoVoters,
		},
	})
}

func TestTheProofLooksBehindPatronisWriteInModeOn(t *testing.T) {
	runProofs(t, map[string]proofCase{
		"the synchronous standby": {
			mode: modeOn, sync: voterA, isPromoted: true, isProved: true, wantHolder: "a", wantSync: aAlone,
		},
		"its second attempt": {
			mode: modeOn, sync: voterA, afterKey: func(f *fakeCluster) { f.put(syncKey, aAlone) },
			isPromoted: true, isProved: true, wantHolder: "a", wantSync: aAlone,
		},
		"the leader has put its value back, and this member will have no standby": {
			mode: modeOn, sync: voterA, afterKey: func(f *fakeCluster) { f.put(syncKey, voterA) },
			isPromoted: true, isProved: true, wantHolder: "a", wantSync: aAlone,
		},
		"a leader that had no standby": {mode: modeOn, sync: lAlone, wantHolder: "a", wantSync: aAlone},
		"another standby, which is ahead, gets the key and the former /sync": {
			mode: modeOn, sync: voterB, afterKey: followA(101), wantHolder: "b", wantSync: voterB,
		},
	})
}

func TestOnlyAnOperatorsChoiceNeedsNoProof(t *testing.T) {
	request := func(text string) func(f *fakeCluster) { return func(f *fakeCluster) { f.put(failoverKey, text) } }
	cases := map[string]proofCase{
		"a manual failover":           {beforeKey: request(`{"member":"a"}`), isPromoted: true},
		"one that is cleaned up":      {beforeKey: request(`{"member":"a"}`), afterKey: request(`{}`), isPromoted: true},
		"one to another member":       {beforeKey: request(`{"member":"b"}`), afterKey: request(`{}`)},
		"a switchover":                {beforeKey: request(`{"leader":"l","member":"a"}`), afterKey: request(`{}`)},
		"a release of another tenure": {beforeKey: func(f *fakeCluster) { f.put(releaseKey, `{"forced":true}`) }},
		"one that is long past": {beforeKey: func(f *fakeCluster) {
			f.put(failoverKey, `{"member":"a"}`)
			f.put(failoverKey, `{}`)
		}},
		"one that etcd has forgotten": {beforeKey: request(`{"member":"a"}`), afterKey: func(f *fakeCluster) {
			f.put(failoverKey, `{}`)
			f.compacted = f.revision
		}},
	}
	for name, c := range cases {
		c.mode, c.sync, c.wantHolder, c.wantSync = modeQuorum, twoVoters, "a", twoVoters
		cases[name] = c
	}
	runProofs(t, cases)
}
