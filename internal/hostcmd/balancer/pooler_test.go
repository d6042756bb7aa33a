package balancer

import (
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

func TestTheAddressLeavesADeadPooler(t *testing.T) {
	alive := startServer(t, "tcp", func(message string) string {
		return map[string]string{string([]byte{0, 0, 0, 8, 4, 210, 22, 48}): "N"}[message]
	})
	dead, leads := startServer(t, "tcp", alwaysAnswer("")), fakePostgres(t, "S")
	var connections atomic.Int64
	halfDead := startServer(t, "tcp", func(string) string { return "N"[:connections.Add(1)%2] })
	for name, c := range map[string]struct {
		args []string
		code int
	}{
		"it responds": {[]string{OwnPoolerArg(alive), OtherPoolerArg(alive, leads)}, 0},
		"another responds": {
			[]string{OwnPoolerArg(dead), OtherPoolerArg(dead, leads), OtherPoolerArg(alive, leads)}, 1,
		},
		"one process is dead":    {[]string{OwnPoolerArg(halfDead), OtherPoolerArg(alive, leads)}, 1},
		"all are dead":           {[]string{OwnPoolerArg(dead), OtherPoolerArg(dead, leads)}, 0},
		"the other has no route": {[]string{OwnPoolerArg(dead), OtherPoolerArg(alive, dead)}, 0},
		"it is alone":            {[]string{OwnPoolerArg(dead)}, 0},
	} {
		socket := startServer(t, "unix", alwaysAnswer(withLeader))
		if code, err := Check().Run(t.Context(), append([]string{socket}, c.args...), helper.Stdio{}); code != c.code {
			t.Errorf("%s: exit %d, %v", name, code, err)
		}
		p, _ := splitPoolers(c.args)
		_, err := agent{os.DevNull, socket, nil, p, func(time.Duration) {}}.runAction("monitor", helper.Stdio{})
		if (err != nil) != (c.code == 1) {
			t.Errorf("%s: the monitor returned %v", name, err)
		}
	}
}
