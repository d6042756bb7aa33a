package haproxy_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	hostcmd "github.com/pgrun/pgrun/internal/hostcmd/balancer"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// A reload must preserve which server is the leader, whatever options the servers have.
func TestServersStateIsSaved(t *testing.T) {
	for _, golden := range []string{"norm", "members"} {
		text, err := os.ReadFile("testdata/" + golden + ".golden")
		if err != nil {
			t.Fatal(err)
		}
		folder := t.TempDir()
		config, socket, saved := filepath.Join(folder, "haproxy.cfg"), filepath.Join(folder, "socket"), filepath.Join(folder, "state")
		if err := os.WriteFile(config, text, 0o600); err != nil {
			t.Fatal(err)
		}
		state, servers := "1\n# be_id be_name srv_id srv_name\n", regexp.MustCompile(`(?m)^    server (\S+) (\S+):(\d+) check port (\d+)`).FindAllStringSubmatch(string(text), -1)
		for _, s := range append(servers, []string{"", "db9", "10.0.0.99", "5432", "8008"}) { // the last one has left
			state += fmt.Sprintf("3 writes 1 %s %s 2 0 1 1 7 15 3 4 6 0 0 0 - %s - 0 %s - - 0\n", s[1], s[2], s[3], s[4])
		}
		serveSocket(t, socket, state+"\n")
		code, err := hostcmd.SaveState().Run(t.Context(), []string{socket, config, saved}, helper.Stdio{})
		if err != nil || code != 0 {
			t.Fatalf("exit %d: %v", code, err)
		}
		got, err := os.ReadFile(saved)
		if err != nil || len(servers) == 0 || strings.Count(string(got), " writes ") != len(servers) || strings.Contains(string(got), "db9") {
			t.Errorf("%s: %d servers, and saved is\n%s%v", golden, len(servers), got, err)
		}
	}
}

// serveSocket simulates HAProxy's socket, and responds once.
func serveSocket(t *testing.T, socket, text string) {
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		if c, err := listener.Accept(); err == nil {
			_, _ = bufio.NewReader(c).ReadString('\n') // the command
			_, _ = io.WriteString(c, text)
			c.Close()
		}
	}()
}
