package balancer

import (
	"net"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

const (
	withLeader    = "HTTP/1.1 200 OK\r\n\r\n"
	withoutLeader = "HTTP/1.1 503 Service Unavailable\r\n\r\n"
)

// fakePostgres answers a request for TLS with a letter.
func fakePostgres(t *testing.T, letter string) string {
	return startServer(t, "tcp", func(message string) string {
		return map[string]string{string([]byte{0, 0, 0, 8, 4, 210, 22, 47}): letter}[message]
	})
}

func TestCheck(t *testing.T) {
	leads, plain, closes := fakePostgres(t, "S"), fakePostgres(t, "N"), fakePostgres(t, "")
	for name, c := range map[string]struct {
		answer string
		others []string
		code   int
	}{
		"it has a leader":          {withLeader, []string{leads}, 0},
		"it has none and is alone": {withoutLeader, nil, 0},
		"nobody has one":           {withoutLeader, []string{closes, fakePostgres(t, "E")}, 0},
		"another has one":          {withoutLeader, []string{closes, leads}, 1},
		"another has, without TLS": {withoutLeader, []string{plain}, 1},
		"another status":           {"HTTP/1.1 500 Error\r\n", nil, 1},
		"no HTTP":                  {"SMTP 200 OK\r\n", nil, 1},
		"no answer":                {"", nil, 1},
	} {
		args := append([]string{startServer(t, "unix", alwaysAnswer(c.answer))}, c.others...)
		if code, err := Check().Run(t.Context(), args, helper.Stdio{}); code != c.code || err != nil {
			t.Errorf("%s: exit %d, %v", name, code, err)
		}
	}
	if isHealthy(socketPath(t), nil) {
		t.Error("healthy without HAProxy")
	}
}

// keepalived would treat a late check as a failed one.
func TestSilentBalancersAreNotAllWaitedFor(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	silent, began := listener.Addr().String(), time.Now()
	if anyReachesServer([]string{silent, silent, fakePostgres(t, "S")}) {
		t.Errorf("the third was asked, after %s", time.Since(began))
	}
}
