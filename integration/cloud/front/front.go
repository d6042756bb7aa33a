// Package front is a proxy in front of moto that adds what moto lacks: instance metadata, permissions, faults, and
// latency between regions. It runs on the lab host aws and is controlled by a PUT of State to /lab.
package front

import (
	"encoding/json"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"sync"
)

// Account is moto's default account. The instance role has its own keys, so that tests can identify its calls.
const (
	Account     = "123456789012"
	OperatorKey = "AKIALABOPERATOR00000"
	InstanceKey = "ASIALABINSTANCEROLE0"
	SecretKey   = "not-a-secret"
	Role        = "lab-instance"

	sessionToken = "the-session-of-an-instance"
)

// State is the server's complete configuration.
type State struct {
	Instances map[netip.Addr]Instance
	Faults    Faults
	Cut       []netip.Prefix // networks that are partitioned from all others
}

// Instance is the metadata of one instance.
type Instance struct{ ID, Region, UserData string }

// Faults are the failures to inject into the API.
type Faults struct {
	Throttled  int      // number of DescribeInstances calls to fail with RequestLimitExceeded
	EmptyPages bool     // return pages of two instances, each preceded by an empty page
	Outage     bool     // EC2 is unavailable
	Silent     string   // a region in which no service responds
	Denied     []string // prefixes of actions to deny to everyone, such as ssm:GetParameter
}

// Counts records how often each fault was triggered since the state was set. A GET of /lab returns it.
type Counts struct{ Throttled, EmptyPages, Unavailable, Denied int }

// Server is the API, the metadata service and the router.
type Server struct {
	moto *httputil.ReverseProxy

	mu     sync.Mutex
	state  State
	counts Counts
}

// New returns a server that proxies to moto at the given URL.
func New(moto *url.URL) *Server {
	s := &Server{moto: httputil.NewSingleHostReverseProxy(moto)}
	s.moto.ModifyResponse = stripTerminatedAddresses
	return s
}

func (s *Server) currentState() State {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// API returns the handler for all services and regions.
func (s *Server) API() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("PUT /lab", func(w http.ResponseWriter, r *http.Request) {
		var state State
		if err := json.NewDecoder(r.Body).Decode(&state); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.state, s.counts = state, Counts{}
	})
	mux.HandleFunc("GET /lab", func(w http.ResponseWriter, _ *http.Request) {
		s.mu.Lock()
		defer s.mu.Unlock()
		writeJSON(w, s.counts)
	})
	mux.HandleFunc("/", s.handleCall)
	return mux
}

func writeJSON[T any](w http.ResponseWriter, answer T) {
	_ = json.NewEncoder(w).Encode(answer) // fails only if the client has disconnected
}
