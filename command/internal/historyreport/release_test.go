package historyreport

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/logs/history"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

func hadKey(host string) string {
	return " " + host + " patroni INFO: promoted self to leader because I had the session lock\n"
}

const (
	releasedEarly = " db2 patroni pgrun: the leader key of db1 was released early: its host did not respond\n"
	noLock        = " db1 patroni INFO: Demoting self (immediate-nolock)\n"
	goesOnLeading = "5 db2 leads 600\n"
)

// handover is how db2 takes over after an early release.
func handover() string { return "4" + hadKey("db2") + "4.1" + releasedEarly + goesOnLeading }

func TestEarlyRelease(t *testing.T) {
	const stopped = " db1 postgres [9] LOG: received immediate shutdown request\n"
	for name, c := range map[string]struct{ log, down, want string }{
		"host is still down":      {down: "db1", want: "failover db1>db2 host-lost about 3"},
		"a failover key is stale": {log: "3" + requested[2:], down: "db1", want: "failover db1>db2 host-lost about 3"},
		"power cut":               {log: "400 db1 boot\n410 db1 follows 600\n", want: "failover db1>db2 host-lost at-most 4"},
		"power cut, and a quick boot": {
			log: "8 db1 boot\n11 db1 follows 600\n", want: "failover db1>db2 host-lost at-most 4",
		},
		"cut off, noticed after the promotion": {
			log:  "8" + noEtcd + "11" + demoting + "11.2" + shutDown + rejoin,
			want: "failover db1>db2 etcd-unreachable at-most 4",
		},
		"frozen":           {log: "99" + noLock + rejoin, want: "failover db1>db2 hung at-most 4"},
		"frozen for a bit": {log: "9" + noLock + rejoin, want: "failover db1>db2 early-release at-most 4"},
		"crashed":          {log: "1" + crashed + rejoin, want: "failover db1>db2 postgres-crashed exact 3"},
		"crashed without a line": {
			log: "7" + notRunning + rejoin, want: "failover db1>db2 postgres-down at-most 4",
		},
		"killed": {log: "1" + killed + rejoin, want: "failover db1>db2 patroni-died exact 3"},
		"alive, and slow to stop": {
			log: "3.9" + noLock + "4" + stopped +
				"9 db1 patroni INFO: demoting self because I do not have the lock and I was a leader\n" + rejoin,
			want: "failover db1>db2 early-release at-most 4",
		},
		"stopped by its own watch": {
			log:  "4.5" + stopped + "7" + notRunning + "10 db1 follows 600\n",
			want: "failover db1>db2 early-release at-most 4",
		},
		"stopped by hand afterwards": {log: "9" + stopping + rejoin, want: "failover db1>db2 early-release at-most 4"},
		"the new leader repeats its line after an etcd error": {
			log:  "1" + crashed + "4.2 db2 patroni ERROR: Error communicating with DCS\n4.5" + hadKey("db2") + rejoin,
			want: "failover db1>db2 postgres-crashed exact 3",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := scene{log: before + handover() + c.log, down: c.down}.build(t)
			if got := summarize(r); got != c.want {
				t.Fatalf("got  %s\nwant %s", got, c.want)
			}
			e := r.Entries[slices.IndexFunc(r.Entries, func(e Entry) bool { return e.Kind == KindFailover })]
			const remark = "the leader key of db1 was released early: its host did not respond"
			isQuoted := slices.ContainsFunc(e.Lines, func(q Quote) bool { return strings.HasSuffix(q.Text, remark) })
			if e.EarlyRelease != "its host did not respond" || !slices.Contains(e.ListRemarks(), remark) || !isQuoted {
				t.Errorf("the release is missing in %+v", e)
			}
		})
	}
}

func TestAReleaseBelongsToOneChange(t *testing.T) {
	cancelled := "-50" + hadKey("db2") + "-49.9" + releasedEarly + "-49 db2 patroni INFO: lost leader before promote\n"
	back := "200 db2 systemd Stopping patroni.service\n" +
		"201 db1 patroni INFO: promoted self to leader by acquiring session lock\n202 db1 leads 300\n250 db2 follows 300\n" +
		"301" + stopping + "302 db2 patroni INFO: promoted self to leader by acquiring session lock\n303 db2 leads 600\n"
	for name, c := range map[string]struct {
		log  string
		want []bool // for each change, whether it has a release
	}{
		"the leader has survived it": {before + cancelled + "2" + stopping + promotion + rejoin, []bool{false}},
		"later failovers": {
			before + "1" + crashed + "4" + hadKey("db2") + "4.1" + releasedEarly +
				"5 db2 leads 195\n100 db1 follows 195\n" + back,
			[]bool{true, false, false},
		},
		"an election follows a cancelled promotion": {
			before + "1" + crashed + "4" + hadKey("db2") + "4.1" + releasedEarly +
				"5 db2 patroni WARNING: Releasing the leader key voluntarily because the pre-promote script failed\n" +
				promotion + rejoin,
			[]bool{true},
		},
	} {
		r := scene{log: c.log}.build(t)
		var got []bool
		for _, e := range r.Entries {
			got = append(got, e.EarlyRelease != "")
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %v in %s", name, got, summarize(r))
		}
	}
}

// No switchover puts the successor's name into the key.
func TestAHandoverIsAFailoverWithoutAnyOtherLine(t *testing.T) {
	r := scene{log: before + "4" + hadKey("db2") + goesOnLeading, down: "db1"}.build(t)
	if got := summarize(r); got != "failover db1>db2 not-known" {
		t.Error(got)
	}
}

func TestARequestedFailoverIsDuringItsRun(t *testing.T) {
	var status runner.Status
	record.Add(&status, history.Run{ID: "1", Cluster: "shop", Playbook: "drill.yml", Began: at(-30), Ended: at(1)},
		history.Run{ID: "2", Cluster: "shop", Playbook: "failover.yml", Began: at(3), Ended: at(9)})
	s := scene{log: before + handover() + "3.9" + noLock + "9 db1 follows 600\n"}
	for _, r := range status.Records {
		s.extra = append(s.extra, runner.Event{Event: runner.EventRecord, Host: "db2", Record: r})
	}
	entries := s.build(t).Entries
	if e := entries[len(entries)-1]; e.Cause != EarlyRelease || e.During == nil || e.During.Playbook != "failover.yml" {
		t.Errorf("%+v was during %v", e, e.During)
	}
}
