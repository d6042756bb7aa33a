package procfs

import (
	"os"
	"slices"
	"testing"
)

func TestDirSkipsWhatIsNoProcess(t *testing.T) {
	d := Dir(t.TempDir())
	for _, name := range []string{"7", "8", "self"} {
		if err := os.Mkdir(string(d)+"/"+name, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(d.Path(7, "stat"), []byte("7 (postgres) S 1"), 0o600); err != nil {
		t.Fatal(err)
	}
	if pids := d.ListPIDs(); !slices.Equal(pids, []int{7, 8}) {
		t.Errorf("the processes are %v", pids)
	}
	if s, isRunning := d.ReadStat(7); !isRunning || s.Name != "postgres" || s.Parent != 1 {
		t.Errorf("process 7 is %+v", s)
	}
	if _, isRunning := d.ReadStat(8); isRunning {
		t.Error("process 8 has exited, but counts as running")
	}
}
