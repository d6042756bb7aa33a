package balancer

import (
	"bufio"
	"context"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Check returns the health check that keepalived runs every second. Its arguments are SOCKET [ADDRESS:PORT...], where
// the addresses are the write ports of the other load balancers. The check fails, without output, if the local HAProxy
// does not respond. It also fails if another load balancer reaches the leader but the local HAProxy does not. With
// [OwnPoolerArg] and [OtherPoolerArg], it fails if the local PgBouncer does not respond and another balancer serves.
func Check() helper.Command { return helper.Command{Name: "haproxy-check", Needs: 1, Run: runCheck} }

func runCheck(_ context.Context, args []string, _ helper.Stdio) (int, error) {
	if poolers, others := splitPoolers(args[1:]); isHealthy(args[0], others) && !poolers.isOtherBetter() {
		return 0, nil
	}
	return 1, nil
}

func isHealthy(socket string, others []string) bool {
	c, err := dialAndSend("unix", socket, "GET / HTTP/1.0\r\n\r\n", 4*time.Second)
	if err != nil {
		return false
	}
	defer c.Close()
	line, _ := bufio.NewReader(c).ReadString('\n') // an incomplete line has no status
	protocol, status, _ := strings.Cut(line, " ")
	return strings.HasPrefix(protocol, "HTTP/") &&
		(strings.HasPrefix(status, "200 ") || strings.HasPrefix(status, "503 ") && !anyReachesServer(others))
}

// anyReachesServer reports whether a database server is reachable through any of the given load balancer ports.
func anyReachesServer(ports []string) bool {
	// Any PostgreSQL server replies to an SSLRequest with one letter. Nothing else is sent, so the server logs nothing.
	const sslRequest = "\x00\x00\x00\x08\x04\xd2\x16\x2f"
	// With a longer wait for unresponsive load balancers, keepalived would time out and count this check as failed.
	end := time.Now().Add(2 * time.Second)
	for _, port := range ports {
		if time.Now().After(end) {
			break
		}
		c, err := dialAndSend("tcp", port, sslRequest, time.Second)
		if err != nil {
			continue
		}
		letter, _ := bufio.NewReader(c).ReadByte()
		c.Close()
		if letter == 'S' || letter == 'N' {
			return true
		}
	}
	return false
}
