package historyreport

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/logs/history"
)

const (
	stopping   = " db1 systemd Stopping patroni.service - Runners to orchestrate a high-availability PostgreSQL...\n"
	shutDown   = " db1 postgres [9] LOG: received fast shutdown request\n"
	notRunning = " db1 patroni WARNING: Postgresql is not running.\n"
	crashed    = " db1 postgres [9] LOG: server process (PID 77) was terminated by signal 9: Killed\n"
	noEtcd     = " db1 patroni ERROR: Error communicating with DCS\n"
	demoting   = " db1 patroni INFO: demoting self because DCS is not accessible and I was a leader\n"
	lockFailed = " db1 patroni ERROR: failed to update leader lock\n"
	connection = " db1 postgres [12] app@app LOG: connection authorized: user=app\n"
	killed     = " db1 systemd patroni.service: Main process exited, code=killed, status=9/KILL\n"
	armed      = "-50 db1 patroni INFO: Software Watchdog activated with 15 second timeout, timing slack 5 seconds\n"
	switchover = " db1 patroni INFO: switchover: demoting myself\n"
	requested  = "22 db2 patroni INFO: Cleaning up failover key after acquiring leader lock...\n"
	kernelKill = " db1 kernel Out of memory: Killed process 77 (postgres) total-vm:9000000kB, anon-rss:7000000kB\n"
)

func TestCauses(t *testing.T) {
	for name, c := range map[string]struct{ log, want string }{
		"switchover after a long checkpoint": {"1" + switchover + "20" + shutDown + requested, "switchover db1>db2 exact 3"},
		"a stop before systemd has noticed the kill": {
			"2" + stopping + "3" + killed, "failover db1>db2 patroni-died exact 21",
		},
		"a kill after the stop has timed out": {
			"2" + stopping + "12" + killed, "failover db1>db2 patroni-stopped exact 21",
		},
		"patronictl failover": {
			"1 db1 patroni INFO: manual failover: demoting myself\n" + requested, "switchover db1>db2 exact 22",
		},
		"a crash during a switchover is no cause": {"1" + switchover + "2" + crashed, "switchover db1>db2 exact 22"},
		"a scheduled switchover is no excuse":     {"1" + crashed + requested, "failover db1>db2 postgres-crashed exact 22"},

		"stopped":                 {"2" + stopping + "3" + shutDown + refused, "failover db1>db2 patroni-stopped exact 20"},
		"PostgreSQL's line first": {"2" + shutDown + "2.1" + stopping, "failover db1>db2 patroni-stopped exact 21"},
		"rebooted": {
			"2 db1 shutdown\n2" + stopping + "60 db1 boot\n", "failover db1>db2 host-shut-down exact 21",
		},
		"stopped, and rebooted later": {
			"2" + stopping + "50 db1 shutdown\n60 db1 boot\n", "failover db1>db2 patroni-stopped exact 21",
		},
		"killed": {
			"2 db1 postgres [5] FATAL: terminating connection due to unexpected postmaster exit\n2.1" + killed,
			"failover db1>db2 patroni-died exact 21",
		},
		"pg_ctl stop":           {"1" + shutDown + "5" + notRunning, "failover db1>db2 postgres-stopped exact 22"},
		"crashed":               {"1" + crashed + "5" + notRunning, "failover db1>db2 postgres-crashed exact 22"},
		"PostgreSQL's log gone": {"5" + notRunning, "failover db1>db2 postgres-down at-most 23"},
		"out of memory":         {"1" + kernelKill + "1.2" + crashed, "failover db1>db2 out-of-memory exact 21"},
		"a cgroup's limit": {
			"1 db1 systemd patroni.service: A process of this unit has been killed by the OOM killer.\n1.1" + stopping,
			"failover db1>db2 out-of-memory exact 21",
		},
		"another program is killed": {
			"1 db1 kernel Out of memory: Killed process 5 (java) total-vm:1kB\n2" + crashed,
			"failover db1>db2 postgres-crashed exact 21",
		},
		"a kill that the leader has survived": {
			"-9" + kernelKill + "-9" + crashed + "3" + stopping, "failover db1>db2 patroni-stopped exact 20",
		},
		"disk full": {
			`1 db1 postgres [7] app@app PANIC: could not write to file "pg_wal/xlogtemp.7": No space left on device` +
				"\n1" + crashed,
			"failover db1>db2 disk-full exact 22",
		},
		"a user's words": {
			"1 db1 postgres [7] app@app ERROR: PANIC: could not write to file: No space left on device\n2" + crashed,
			"failover db1>db2 postgres-crashed exact 21",
		},
		"etcd": {
			"7" + noEtcd + "9" + demoting + "9.2" + shutDown + timedOut, "failover db1>db2 etcd-unreachable at-most 23",
		},
		"an etcd error before a crash": {"2" + noEtcd + "4" + crashed, "failover db1>db2 postgres-crashed exact 19"},
		"a lock that was deleted":      {"5" + lockFailed, "failover db1>db2 not-known exact 18"},

		"hung, with etcd errors as it wakes": {
			"23" + connection + "40" + noEtcd + "40" + lockFailed + timedOut, "failover db1>db2 patroni-hung at-most 23",
		},
		"frozen as a whole": {"99" + connection + "100" + lockFailed, "failover db1>db2 hung at-most 23"},
		"power cut": {
			"2" + connection + "60 db1 boot\n65" + connection + "70" + notRunning + timedOut,
			"failover db1>db2 host-lost at-most 23",
		},
		"power cut, and a quick boot": {"8 db1 boot\n12" + notRunning, "failover db1>db2 host-lost at-most 23"},
		"watchdog": {
			armed + "14" + connection + "60 db1 boot\n" + timedOut, "failover db1>db2 watchdog at-most 23",
		},
		"watchdog, by the kernel": {
			"15 db1 kernel softdog: Initiating system reboot\n60 db1 boot\n", "failover db1>db2 watchdog at-most 23",
		},
		"an armed watchdog proves nothing": {armed + "60 db1 boot\n" + timedOut, "failover db1>db2 host-lost at-most 23"},
		"hung, and reset by hand": {
			armed + "50" + connection + "60 db1 boot\n" + timedOut, "failover db1>db2 patroni-hung at-most 23",
		},
		"journald has lost the lines": {"23" + connection, "failover db1>db2 not-known at-most 23"},
	} {
		t.Run(name, func(t *testing.T) {
			r := scene{log: before + c.log + promotion + rejoin}.build(t)
			if got := summarize(r); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
			for _, e := range r.Entries {
				if (e.Cause == "") != (len(e.Lines) == 0) {
					t.Errorf("the cause %q has the lines %v", e.Cause, e.Lines)
				}
			}
		})
	}
}

func TestMissingEvidence(t *testing.T) {
	const ended = "20 db2 postgres [4] LOG: replication terminated by primary server\n"
	second := []history.Timeline{{Number: 2, Time: at(24), Leader: "db2"}}
	for name, c := range map[string]struct {
		scene
		want string
	}{
		"dead": {scene{log: before + timedOut + promotion, down: "db1"}, "failover db1>db2 host-lost about 21"},
		"dead and asked": {
			scene{log: before + timedOut + requested + promotion, down: "db1"}, "failover db1>db2 host-lost about 21",
		},
		"shut down": {
			scene{log: before + ended + timedOut + promotion, down: "db1"}, "failover db1>db2 not-known about 3",
		},
		"port closed": {scene{log: before + refused + promotion, down: "db1"}, "failover db1>db2 not-known"},
		"back, and lost again": {
			scene{log: before + timedOut + promotion +
				"90 db2 patroni INFO: Setting leader to db2, quorum to 0 of 1 (db1)\n", down: "db1"},
			"failover db1>db2 not-known",
		},
		"lost after a switchover": {scene{log: before + requested + promotion, down: "db1"}, "switchover db1>db2"},
		"old leader's log rotated": {
			scene{log: "-60 db2 follows 0\n" + timedOut + promotion + rejoin}, "failover db1>db2 not-known",
		},
		"all logs rotated": {
			scene{log: "300 db2 leads 600\n300 db1 follows 600\n", timelines: append(second, history.Timeline{Number: 3})},
			"leader-change >db2 not-known",
		},
		"new leader is down": {
			scene{log: before + "2" + stopping + rejoin, down: "db2", timelines: second},
			"failover db1>db2 patroni-stopped exact 22",
		},
		"an earlier term is no evidence": {
			scene{log: "-3000 db1 leads -2900\n-2899" + stopping + "-60 db2 follows 0\n" + timedOut + promotion + rejoin},
			"failover db1>db2 not-known",
		},
		"a clock is ahead": {
			scene{log: before + "2" + stopping + promotion + rejoin, ahead: map[string]time.Duration{"db1": 5 * time.Minute}},
			"failover db1>db2 patroni-stopped",
		},
		"a clock is behind": {
			scene{log: before + "2" + stopping + promotion + rejoin, ahead: map[string]time.Duration{"db2": -time.Minute}},
			"failover db1>db2 patroni-stopped",
		},
	} {
		if got := summarize(c.build(t)); got != c.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, c.want)
		}
	}
}

func TestKinds(t *testing.T) {
	const again = "20 db1 patroni INFO: promoted self to leader because I had the session lock\n"
	const goesOn = "25 db1 leads 600\n"
	for name, c := range map[string]struct {
		scene
		want string
	}{
		"quiet": {scene{log: before + "5 db1 leads 600\n"}, ""},
		"it recovers": {
			scene{log: before + "1" + crashed + "5" + notRunning + goesOn}, "crash >db1 postgres-crashed",
		},
		"bootstrap": {scene{log: "0 db1 patroni INFO: initialized a new cluster\n" + goesOn}, "bootstrap >db1"},
		"same leader, slow promotion": {
			scene{log: before + "7" + noEtcd + "9" + demoting + again + again + goesOn},
			"restart db1>db1 etcd-unreachable at-most 20",
		},
		"pre_promote fails": {
			scene{log: before + "1" + crashed + "10 db1 patroni INFO: promoted self to leader because I had the session lock\n" +
				"11 db1 patroni WARNING: Releasing the leader key voluntarily because the pre-promote script failed\n" +
				promotion + rejoin},
			"failover db1>db2 postgres-crashed exact 22",
		},
		"the key is passed on, and the promotion is cancelled": {
			scene{log: before + "1" + crashed + "10" + hadKey("db1") +
				"11 db1 patroni INFO: lost leader before promote\n" + promotion + rejoin},
			"failover db1>db2 postgres-crashed exact 22",
		},
		"the key is passed on, and pre_promote exits first": {
			scene{log: before + "1" + crashed + "10" + hadKey("db1") +
				"11 db1 patroni INFO: pre_promote script `/usr/local/bin/x` exited with 1\n" + promotion + rejoin},
			"failover db1>db2 postgres-crashed exact 22",
		},
		"the key is passed on after an HA loop": {
			scene{log: before + "1" + crashed + "10" + hadKey("db1") +
				"10.5 db1 patroni INFO: no action. I am (db1), the leader with the lock\n" +
				"11 db1 patroni INFO: lost leader before promote\n" + promotion + rejoin},
			"failover db1>db2 postgres-crashed exact 22",
		},
		"no successor":             {scene{log: before + "2" + stopping}, "no-leader db1> patroni-stopped"},
		"a successor may be there": {scene{log: before + "2" + stopping, down: "db2"}, ""},
		"restore": {
			scene{log: before + "2" + stopping + again + goesOn, restores: []history.Restore{{Began: at(-9), At: at(21)}}},
			"restore db1>db1",
		},
		"first leader of a standby cluster": {
			scene{log: "0 db1 patroni INFO: initialized a new cluster\n" +
				"5 db1 patroni INFO: no action. I am (db1), the standby leader with the lock\n" + again + goesOn},
			"bootstrap >db1; promotion db1>db1",
		},
		"standby cluster": {
			scene{log: "0 db1 patroni INFO: no action. I am (db1), the standby leader with the lock\n" + again + goesOn},
			"promotion db1>db1",
		},
	} {
		if got := summarize(c.build(t)); got != c.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, c.want)
		}
	}
}
