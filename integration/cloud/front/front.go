// Package front stands before moto and adds what it lacks of AWS: instance metadata, rights, faults, and the distance
// between regions. It runs in the lab's host aws, and is told what to do by a PUT of State to /lab.
package front

import (
	"encoding/json"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"sync"
)

// The account is moto's. An instance's role has keys of its own, so that a test can tell them from all others.
const (
	Account     = "123456789012"
	OperatorKey = "AKIALABOPERATOR00000"
	InstanceKey = "ASIALABINSTANCEROLE0"
	SecretKey   = "not-a-secret"
	Role        = "lab-instance"

	sessionToken = "the-session-of-an-instance"
)

// State is all that the server is told.
type State struct {
	Instances map[netip.Addr]Instance
	Faults    Faults
	Cut       []netip.Prefix // networks that no other reaches
}

// Instance is what the metadata service knows of a caller.
type Instance struct{ ID, Region, UserData string }

// Faults are what goes wrong with the API.
type Faults struct {
	Throttled  int      // so many of the next DescribeInstances get RequestLimitExceeded
	EmptyPages bool     // an answer has pages of two instances, and an empty one before each
	Outage     bool     // EC2 is unavailable
	Denied     []string // actions that nobody is allowed, such as ssm:GetParameter, with all that begin so
}

// Counts say how often a fault has struck since the state was set. A GET of /lab returns them.
type Counts struct{ Throttled, EmptyPages, Unavailable, Denied int }

// Server is the API, the metadata service and the router.
type Server struct {
	moto *httputil.ReverseProxy

	mu     sync.Mutex
	state  State
	counts Counts
}

// New returns a server before the moto at that address.
func New(moto *url.URL) *Server {
	s := &Server{moto: httputil.NewSingleHostReverseProxy(moto)}
	s.moto.ModifyResponse = forgetAddresses
	return s
}

func (s *Server) current() State {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// API answers for all services and regions.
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
		reply(w, s.counts)
	})
	mux.HandleFunc("/", s.call)
	return mux
}

func reply[T any](w http.ResponseWriter, answer T) {
	_ = json.NewEncoder(w).Encode(answer) // the caller has gone
}
