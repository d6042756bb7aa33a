package balancer

import (
	"bufio"
	"context"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Check takes SOCKET [ADDRESS:PORT...]. It fails, silently, if HAProxy on this host does not
// answer. With the writes ports of other balancers, it also fails if HAProxy has no
// leader to lead to, and one of them has. keepalived runs it every second.
func Check() helper.Command { return helper.Command{Name: "haproxy-check", Needs: 1, Run: check} }

func check(_ context.Context, args []string, _ helper.Stdio) (int, error) {
	if healthy(args[0], args[1:]) {
		return 0, nil
	}
	return 1, nil
}

func healthy(socket string, others []string) bool {
	c, err := send("unix", socket, "GET / HTTP/1.0\r\n\r\n", 4*time.Second)
	if err != nil {
		return false
	}
	defer c.Close()
	line, _ := bufio.NewReader(c).ReadString('\n') // half a line has no status
	protocol, status, _ := strings.Cut(line, " ")
	return strings.HasPrefix(protocol, "HTTP/") &&
		(strings.HasPrefix(status, "200 ") || strings.HasPrefix(status, "503 ") && !anyLeads(others))
}

// anyLeads reports whether one of the writes ports leads to a server.
func anyLeads(ports []string) bool {
	// Any server answers this with one letter whether it speaks TLS. It is asked for nothing
	// else, and does not log this.
	const sslRequest = "\x00\x00\x00\x08\x04\xd2\x16\x2f"
	end := time.Now().Add(2 * time.Second) // later, keepalived takes the silence of the others for a failure here
	for _, port := range ports {
		if time.Now().After(end) {
			break
		}
		c, err := send("tcp", port, sslRequest, time.Second)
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
