package worker

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"
)

func TestOnlyARescueInterruptsTheTimer(t *testing.T) {
	for _, c := range []struct {
		unit             string
		isRescue, isFree bool
	}{{"pgrun-converge.service", true, true}, {"pgrun-converge.service", false, false}, {"ssh.service", true, false}} {
		r := timerRun{lockPath: t.TempDir() + "/lock", proc: t.TempDir()}
		lock, err := takeLock(t.Context(), r.lockPath, "", false)
		if err != nil {
			t.Fatal(err)
		}
		holder := exec.CommandContext(t.Context(), "sleep", "600")
		holder.ExtraFiles = []*os.File{lock.file}
		if err := holder.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { holder.Wait() })
		process := fmt.Sprint(r.proc, "/", holder.Process.Pid)
		os.Mkdir(process, 0o700)
		os.WriteFile(process+"/cgroup", []byte("0::/system.slice/"+c.unit+"\n"), 0o600)
		writeOwner(lock.file, fmt.Sprintf("root@db1, pgrun site.yml, process %d, since today", holder.Process.Pid))
		lock.Close()

		ctx, cancel := context.WithCancel(t.Context())
		if !c.isRescue {
			time.AfterFunc(300*time.Millisecond, cancel)
		}
		if r.awaitEnd(ctx, c.isRescue); !c.isRescue && ctx.Err() == nil {
			t.Errorf("%+v: it has not waited", c)
		}
		cancel()
		if _, err := takeLock(t.Context(), r.lockPath, "", false); (err == nil) != c.isFree {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
