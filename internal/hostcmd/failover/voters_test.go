package failover

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
)

// startFakePostmaster returns the PID of a process that is named postgres.
func startFakePostmaster(t *testing.T) string {
	program := filepath.Join(t.TempDir(), "postgres")
	if err := os.Symlink("/bin/sh", program); err != nil {
		t.Fatal(err)
	}
	command := exec.CommandContext(t.Context(), program)
	if _, err := command.StdinPipe(); err != nil { // the shell waits for it
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = command.Wait() }) // the end of the test has killed it
	return strconv.Itoa(command.Process.Pid)
}

func TestVotersAreWithdrawnOnlyWhileAPrimaryCommitsWithoutThem(t *testing.T) {
	pid := startFakePostmaster(t)
	for name, c := range map[string]struct {
		mode, sync, setting        string
		isStandby, isDown, isRaced bool
		want                       bool
	}{
		"the setting is gone":        {mode: modeOn, sync: voterA, want: true},
		"it is empty":                {mode: modeOn, sync: voterA, setting: "''", want: true},
		"any replica confirms":       {mode: modeOn, sync: voterA, setting: "'*'", want: true},
		"it names the voter":         {mode: modeOn, sync: voterA, setting: "'a'"},
		"there is no voter":          {mode: modeOn, sync: `{"leader":"l"}`},
		"/sync is a former leader's": {mode: modeOn, sync: `{"leader":"b","sync_standby":"a,l"}`},
		"the mode is quorum":         {mode: modeQuorum, sync: twoVoters},
		"the server is a standby":    {mode: modeOn, sync: voterA, isStandby: true},
		"the server is down":         {mode: modeOn, sync: voterA, isDown: true},
		"Patroni has written /sync":  {mode: modeOn, sync: voterA, isRaced: true},
	} {
		f := newFakeCluster(t, c.mode, c.sync)
		w := &watch{member: f.member("l")}
		files := map[string]string{"postgresql.conf": "include 'postgresql.base.conf'\n"}
		if c.setting != "" {
			files["postgresql.conf"] += "synchronous_standby_names = " + c.setting + "\n"
		}
		if !c.isDown {
			files["postmaster.pid"] = pid
		}
		if c.isStandby {
			files["standby.signal"] = ""
		}
		for file, text := range files {
			if err := os.WriteFile(filepath.Join(w.PostgreSQL.DataDir, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if c.isRaced {
			f.beforeTransaction = func() { f.put(syncKey, c.sync) }
		}
		if err := w.withdrawVoters(t.Context(), f.read()); err != nil {
			t.Fatal(err)
		}
		want := c.sync
		if c.want {
			want = `{"leader":"l","sync_standby":null,"quorum":0}`
		}
		if got := string(f.read().keys[syncKey].Value); got != want {
			t.Errorf("%s: /sync is %s, want %s", name, got, want)
		}
	}
}
