package backup_test

import (
	"bufio"
	"strings"
	"testing"
)

func TestTakeBackup(t *testing.T) {
	const one, two = "--repo=1 --backup-standby\n", "--repo=2 --backup-standby\n"
	const leaderOne, leaderTwo = "--repo=1 --no-backup-standby\n", "--repo=2 --no-backup-standby\n"
	for _, x := range []struct {
		standby     bool
		fails, want string
		code        int
	}{
		{true, "none", one + two, 0},
		{false, "none", leaderOne + leaderTwo, 0},
		{true, "1?--backup-standby", one + leaderOne + two, 0},
		{true, "repo=1", one + leaderOne + two, 1},
	} {
		b := newBackupHost(t)
		b.settings.Expiry.IsOff = true
		b.settings.Standby, b.settings.Repositories = x.standby, map[int]string{1: "backup1", 2: "s3"}
		b.writeFile("pgbackrest", "#!/bin/sh\necho \"$*\" >>calls\ncase \"$*\" in *"+x.fails+"*) exit 56 ;; esac\n")
		c := b.buildCommand("take-backup", "diff")
		out, _ := c.CombinedOutput()
		calls := strings.ReplaceAll(b.readFile("calls"), "backup --log-level-console=detail --protocol-timeout=604800 "+
			"--db-timeout=604000 --archive-timeout=86400 --no-expire-auto --type=diff --stanza=orders ", "")
		if calls != x.want || c.ProcessState.ExitCode() != x.code {
			t.Errorf("%+v: %v\n%s%s", x, c.ProcessState, calls, out)
		}
	}
}

// A held lock is no reason to fall back to the leader.
func TestTakeBackupWaitsForAnother(t *testing.T) {
	b := newBackupHost(t)
	b.settings.Standby = true
	b.writeFile("pgbackrest", "#!/bin/sh\nexit 50\n")
	c := b.buildCommand("take-backup", "full")
	said, err := c.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	defer c.Wait()
	defer c.Process.Kill()
	if line, err := bufio.NewReader(said).ReadString('\n'); !strings.Contains(line, "waiting for it to finish") {
		t.Errorf("%q, %v", line, err)
	}
}

func TestOnlyTheLeaderTakesBackups(t *testing.T) {
	for psql, want := range map[string]int{"echo f": 0, "echo t": 1, "exit 2": 1} {
		b := newBackupHost(t)
		b.writeFile("psql", "#!/bin/sh\n"+psql+"\n")
		c := b.buildCommand("take-backup", "leads")
		if out, _ := c.CombinedOutput(); c.ProcessState.ExitCode() != want {
			t.Errorf("%s: %v\n%s", psql, c.ProcessState, out)
		}
	}
}

func TestDifferentialReplacesBrokenIncremental(t *testing.T) {
	const eof = "[042]: raised from local-1 protocol: unexpected eof"
	for _, x := range []struct {
		kind, fails, message, want string
		code                       int
	}{
		{"incr", "incr1", eof, "incr1 diff1 incr2 ", 0},
		{"incr", "*1", eof, "incr1 diff1 incr2 ", 1},
		{"diff", "diff1", eof, "diff1 diff2 ", 1},
		{"incr", "incr1", eof + " while reading line", "incr1 incr2 ", 1},
	} {
		b := newBackupHost(t)
		b.settings.Expiry.IsOff = true
		b.settings.Standby, b.settings.Repositories = false, map[int]string{1: "backup1", 2: "s3"}
		b.writeFile("pgbackrest", "#!/bin/sh\ncall=${7#*=}${9#*=}\nprintf '%s ' $call >>calls\n"+
			"case $call in "+x.fails+") echo 'P00  ERROR: "+x.message+"'; exit 42 ;; esac\n")
		c := b.buildCommand("take-backup", x.kind)
		out, _ := c.CombinedOutput()
		if calls := b.readFile("calls"); calls != x.want || c.ProcessState.ExitCode() != x.code {
			t.Errorf("%+v: %v, %s\n%s", x, c.ProcessState, calls, out)
		}
	}
}
