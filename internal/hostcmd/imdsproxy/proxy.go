// Package imdsproxy replaces EC2's metadata service for users other than root. It forwards no requests: it only serves
// the credentials of one role, which is not the instance's role.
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

// Idle is how long the proxy keeps running without a new connection. Every request has finished by then.
const Idle = time.Minute

const (
	rolesPath = "/latest/meta-data/iam/security-credentials"
	ttlHeader = "X-Aws-Ec2-Metadata-Token-Ttl-Seconds"
	// The token is no secret: any local user may get it. Requiring it only blocks programs that were tricked into fetching
	// a URL.
	token = "pgrun"
)

// Proxy serves the three IMDSv2 requests that are needed to get credentials.
type Proxy struct {
	Role   string // a name or an ARN
	Cache  string // a file that only root can read
	Assume func(ctx context.Context, role string) (aws.Temporary, error)
	Log    io.Writer

	mu      sync.Mutex
	failed  time.Time
	failure error
}

// Serve handles requests until it has been idle for the given time. systemd keeps the socket open, and starts the
// program again for the next connection.
func (p *Proxy) Serve(listener net.Listener, idle time.Duration) error {
	tcp, ok := listener.(*net.TCPListener)
	if !ok {
		return fmt.Errorf("%s is not a TCP socket", listener.Addr())
	}
	server := http.Server{Handler: p, ReadTimeout: 5 * time.Second, WriteTimeout: 3 * assumeTimeout,
		MaxHeaderBytes: 8 << 10}
	server.SetKeepAlivesEnabled(false)
	if err := server.Serve(idleListener{tcp, idle}); !errors.Is(err, errIdle) {
		return err
	}
	return nil
}

var errIdle = errors.New("idle")

// idleListener is a listener whose Accept fails after an idle timeout.
type idleListener struct {
	*net.TCPListener
	idle time.Duration
}

func (l idleListener) Accept() (net.Conn, error) {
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
	switch request := r.Method + " " + r.URL.Path; {
	case request == "PUT /latest/api/token":
		w.Header().Set(ttlHeader, r.Header.Get(ttlHeader))
		fmt.Fprint(w, token)
	case r.Header.Get("X-Aws-Ec2-Metadata-Token") != token:
		http.Error(w, "an IMDSv2 token is required", http.StatusForbidden)
	case request == "GET "+rolesPath || request == "GET "+rolesPath+"/":
		fmt.Fprint(w, name)
	case request == "GET "+rolesPath+"/"+name:
		p.serveCredentials(w)
	default:
		http.Error(w, "only root may read the instance's metadata (pgrun's imds.root_only is set)", http.StatusNotFound)
	}
}

func (p *Proxy) serveCredentials(w http.ResponseWriter) {
	credentials, err := p.getCredentials()
	if err != nil {
		// pgBackRest shows this message. On a 5xx status it would retry until its own timeout.
		http.Error(w, "imds.user_role: "+err.Error(), http.StatusForbidden)
		return
	}
	_ = json.NewEncoder(w).Encode(struct { // fails only if the client has disconnected
		Code, Type string
		aws.Temporary
	}{"Success", "AWS-HMAC", credentials})
}
