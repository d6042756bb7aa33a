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

// postgres answers a request for TLS with a letter.
func postgres(t *testing.T, letter string) string {
	return serve(t, "tcp", func(message string) string {
		return map[string]string{string([]byte{0, 0, 0, 8, 4, 210, 22, 47}): letter}[message]
	})
}

func TestCheck(t *testing.T) {
	leads, plain, closes := postgres(t, "S"), postgres(t, "N"), postgres(t, "")
	for name, c := range map[string]struct {
		answer string
		others []string
		code   int
	}{
		"it has a leader":          {withLeader, []string{leads}, 0},
		"it has none and is alone": {withoutLeader, nil, 0},
		"nobody has one":           {withoutLeader, []string{closes, postgres(t, "E")}, 0},
		"another has one":          {withoutLeader, []string{closes, leads}, 1},
		"another has, without TLS": {withoutLeader, []string{plain}, 1},
		"another status":           {"HTTP/1.1 500 Error\r\n", nil, 1},
		"no HTTP":                  {"SMTP 200 OK\r\n", nil, 1},
		"no answer":                {"", nil, 1},
	} {
		args := append([]string{serve(t, "unix", always(c.answer))}, c.others...)
		if code, err := Check().Run(t.Context(), args, helper.Stdio{}); code != c.code || err != nil {
			t.Errorf("%s: exit %d, %v", name, code, err)
		}
	}
	if healthy(socketPath(t), nil) {
		t.Error("healthy without HAProxy")
	}
}

// keepalived would take a check that is late for one that has failed.
func TestSilentBalancersAreNotAllWaitedFor(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	silent, began := listener.Addr().String(), time.Now()
	if anyLeads([]string{silent, silent, postgres(t, "S")}) {
		t.Errorf("the third was asked, after %s", time.Since(began))
	}
}
