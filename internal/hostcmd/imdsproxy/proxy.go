// Package imdsproxy stands in for EC2's metadata service before users other than root. It passes no
// request on: all that it knows are the credentials of one role, which is not the instance's.
package imdsproxy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/aws"
)

// Idle is how long the proxy stays without a new connection. Every request has ended by then.
const Idle = time.Minute

const (
	rolesPath = "/latest/meta-data/iam/security-credentials"
	ttlHeader = "X-Aws-Ec2-Metadata-Token-Ttl-Seconds"
	// Any local user may have a token. It only keeps out programs that were tricked into fetching a URL.
	token = "pgrun"
)

// Proxy answers the three requests of IMDSv2 that lead to credentials.
type Proxy struct {
	Role   string // a name or an ARN
	Cache  string // a file that only root can read
	Assume func(ctx context.Context, role string) (aws.Temporary, error)
	Log    io.Writer

	mu      sync.Mutex
	failed  time.Time
	failure error
}

// Serve answers until no connection has come for a while. systemd keeps the socket, and starts
// the program again for the next one.
func (p *Proxy) Serve(listener net.Listener, idle time.Duration) error {
	tcp, ok := listener.(*net.TCPListener)
	if !ok {
		return fmt.Errorf("%s is no socket of TCP", listener.Addr())
	}
	server := http.Server{Handler: p, ReadTimeout: 5 * time.Second, WriteTimeout: 3 * assumeFor, MaxHeaderBytes: 8 << 10}
	server.SetKeepAlivesEnabled(false)
	if err := server.Serve(impatient{tcp, idle}); !errors.Is(err, errIdle) {
		return err
	}
	return nil
}

var errIdle = errors.New("idle")

// impatient is a listener that gives up.
type impatient struct {
	*net.TCPListener
	idle time.Duration
}

func (l impatient) Accept() (net.Conn, error) {
	if err := l.SetDeadline(time.Now().Add(l.idle)); err != nil {
		return nil, err
	}
	connection, err := l.TCPListener.Accept()
	if failure, ok := errors.AsType[net.Error](err); ok && failure.Timeout() {
		return nil, errIdle
	}
	return connection, err
}

func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := path.Base(p.Role)
	switch asked := r.Method + " " + r.URL.Path; {
	case asked == "PUT /latest/api/token":
		w.Header().Set(ttlHeader, r.Header.Get(ttlHeader))
		fmt.Fprint(w, token)
	case r.Header.Get("X-Aws-Ec2-Metadata-Token") != token:
		http.Error(w, "a token of IMDSv2 is required", http.StatusForbidden)
	case asked == "GET "+rolesPath || asked == "GET "+rolesPath+"/":
		fmt.Fprint(w, name)
	case asked == "GET "+rolesPath+"/"+name:
		p.answer(w)
	default:
		http.Error(w, "only root may read the instance's metadata (pgrun's imds.root_only)", http.StatusNotFound)
	}
}

func (p *Proxy) answer(w http.ResponseWriter) {
	credentials, err := p.credentials()
	if err != nil {
		// pgBackRest shows the text. It would repeat a request that gets a 5xx until its own timeout.
		http.Error(w, "imds.user_role: "+err.Error(), http.StatusForbidden)
		return
	}
	_ = json.NewEncoder(w).Encode(struct { // fails only if the client has left
		Code, Type string
		aws.Temporary
	}{"Success", "AWS-HMAC", credentials})
}
