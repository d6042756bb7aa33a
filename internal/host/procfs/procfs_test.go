package procfs_test

import (
	"testing"

	"github.com/pgrun/pgrun/internal/host/procfs"
)

func TestParseStat(t *testing.T) {
	const numbers = " 7 0 0 0 -1 0 0 0 0 0 1 2 30 40 20 0 1 0 555 9\n"
	want := procfs.Stat{Name: "a) (b", State: "D", Parent: 7, CPU: 3, ChildCPU: 70, Started: 555}
	if got, isRunning := procfs.ParseStat("9 (a) (b) D" + numbers); got != want || !isRunning {
		t.Errorf("got %+v, running: %t", got, isRunning)
	}
	for _, text := range []string{"", "9 (postgres)", "9 ) (", "9 (postgres) Z" + numbers} {
		if _, isRunning := procfs.ParseStat(text); isRunning {
			t.Errorf("%q runs", text)
		}
	}
}
