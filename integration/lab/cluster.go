package lab

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"syscall"
	"time"
)

// Member is a cluster member as reported by Patroni's REST API.
type Member struct {
	Name, Role, State string
	Timeline          int
	PendingRestart    bool `json:"pending_restart"`
	Lag               any  // bytes, or "unknown"
	Tags              map[string]any
}

// Running reports whether the member is running, as the leader or as a replica.
func (m Member) Running() bool { return m.State == "running" || m.State == "streaming" }

// Members returns the members as reported by the first database host that responds.
func (l *Lab) Members(ctx context.Context) ([]Member, error) {
	var errs []error
	for _, h := range l.Databases() {
		members, err := h.queryMembers(ctx)
		if err == nil {
			return members, l.markStreaming(ctx, members)
		}
		errs = append(errs, fmt.Errorf("%s: %w", h.Name, err))
	}
	return nil, errors.Join(errs...)
}

// markStreaming takes the state of each replica from the leader's replication status, because Patroni before 3.0.4
// reports every replica as running.
func (l *Lab) markStreaming(ctx context.Context, members []Member) error {
	leader := Leader(members)
	if leader == nil || !slices.ContainsFunc(members, func(m Member) bool { return m.Name != leader.Name && m.State == "running" }) {
		return nil
	}
	if l.Host(leader.Name) == nil { // the leader is in a partitioned part of the cluster
		return nil
	}
	var status struct {
		Replication []struct {
			Name  string `json:"application_name"`
			State string
		}
	}
	if err := l.Host(leader.Name).getJSON(ctx, "8008", "/patroni", &status); err != nil {
		return err
	}
	for _, r := range status.Replication {
		for i := range members {
			if members[i].Name == r.Name && members[i].State == "running" {
				members[i].State = r.State
			}
		}
	}
	return nil
}

// queryMembers queries from outside the host, as a monitoring system would.
func (h *Host) queryMembers(ctx context.Context) ([]Member, error) {
	var cluster struct{ Members []Member }
	err := h.getJSON(ctx, "8008", "/cluster", &cluster)
	return cluster.Members, err
}

// Patroni is the version of the Patroni that runs on the host.
func (h *Host) Patroni(ctx context.Context) (string, error) {
	var status struct{ Patroni struct{ Version string } }
	err := h.getJSON(ctx, "8008", "/patroni", &status)
	return status.Patroni.Version, err
}

// getJSON tries plain HTTP first and falls back to HTTPS.
func (h *Host) getJSON(ctx context.Context, port, path string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	where := net.JoinHostPort(h.Address.String(), port) + path
	err := fetchJSON(ctx, "http://"+where, into)
	if err != nil && ctx.Err() == nil && !errors.Is(err, syscall.ECONNREFUSED) {
		err = fetchJSON(ctx, "https://"+where, into)
	}
	return err
}

func fetchJSON(ctx context.Context, url string, into any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	insecure := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	response, err := (&http.Client{Transport: insecure}).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", url, response.Status)
	}
	return json.NewDecoder(http.MaxBytesReader(nil, response.Body, 1<<20)).Decode(into)
}

// Leader returns the member that accepts writes, or nil.
func Leader(members []Member) *Member {
	for i := range members {
		if members[i].Role == "leader" && members[i].Running() {
			return &members[i]
		}
	}
	return nil
}
