package balancer

import (
	"bufio"
	"strings"
	"time"
)

// The arguments of [Check] that are about poolers begin with these.
const (
	ownPoolerPrefix   = "pooler="
	otherPoolerPrefix = "other-pooler="
)

// poolerTimeout is how long the own pooler may take. It is long, because moving the address ends all its connections.
const poolerTimeout = 3 * time.Second

// OwnPoolerArg returns the argument of [Check] and [Agent] that names the ADDRESS:PORT of this balancer's PgBouncer.
func OwnPoolerArg(pooler string) string { return ownPoolerPrefix + pooler }

// OtherPoolerArg returns the argument that names another balancer's PgBouncer, and its HAProxy's port for writes.
func OtherPoolerArg(pooler, writes string) string { return otherPoolerPrefix + pooler + "," + writes }

// poolers are the PgBouncers of the balancers. The zero value is for a balancer without one.
type poolers struct {
	own    string
	others []otherPooler
}

type otherPooler struct{ address, writes string }

// splitPoolers separates the arguments about poolers from the other balancers' ports for writes.
func splitPoolers(args []string) (p poolers, writes []string) {
	for _, arg := range args {
		if own, found := strings.CutPrefix(arg, ownPoolerPrefix); found {
			p.own = own
		} else if other, found := strings.CutPrefix(arg, otherPoolerPrefix); found {
			address, port, _ := strings.Cut(other, ",")
			p.others = append(p.others, otherPooler{address, port})
		} else {
			writes = append(writes, arg)
		}
	}
	return p, writes
}

// isOtherBetter reports whether the own pooler is dead or frozen while another balancer would serve all clients. If
// none would, the address must stay: HAProxy's ports still work here.
func (p poolers) isOtherBetter() bool {
	if p.own == "" || isPoolerAlive(p.own, poolerTimeout) {
		return false
	}
	serves := make(chan bool, len(p.others))
	for _, other := range p.others {
		go func() {
			serves <- isPoolerAlive(other.address, time.Second) && anyReachesServer([]string{other.writes})
		}()
	}
	for range p.others {
		if <-serves {
			return true
		}
	}
	return false
}

// isPoolerAlive opens several connections: the kernel spreads them over PgBouncer's processes, and one frozen process
// keeps its share of the clients waiting.
func isPoolerAlive(address string, timeout time.Duration) bool {
	const probes = 8
	answers := make(chan bool, probes)
	for range probes {
		go func() { answers <- probePooler(address, timeout) }()
	}
	for range probes {
		if !<-answers {
			return false
		}
	}
	return true
}

// probePooler sends a GSSENCRequest. PgBouncer declines that itself, also while it is paused or has no server.
// After an SSLRequest it would log a failed handshake.
func probePooler(address string, timeout time.Duration) bool {
	const gssEncRequest = "\x00\x00\x00\x08\x04\xd2\x16\x30"
	c, err := dialAndSend("tcp", address, gssEncRequest, timeout)
	if err != nil {
		return false
	}
	defer c.Close()
	_, err = bufio.NewReader(c).ReadByte()
	return err == nil
}
