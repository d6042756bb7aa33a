package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// Member is a member as etcd lists it.
type Member struct {
	ID   uint64
	Name string // "" until it has started for the first time
	// PeerURLs and ClientURLs are strings, since a member may register invalid URLs.
	PeerURLs   []string
	ClientURLs []string // none until it has started for the first time
	Learner    bool
}

// Started reports whether the member has ever been part of a quorum.
func (m Member) Started() bool { return len(m.ClientURLs) > 0 }

// Handle returns what an operator types to name the member. It has no name until it has started.
func (m Member) Handle() string {
	if m.Name != "" {
		return naming.Handle(m.Name)
	}
	for _, url := range m.PeerURLs {
		if a, err := runner.ParseAddress(url); err == nil {
			return a.Host.Addr().String()
		}
	}
	return Hex(m.ID)
}

// IsCalled reports whether an operator means this member, by its name or by its address.
func (m Member) IsCalled(host string) bool {
	return m.Name == host || m.Handle() == host || slices.ContainsFunc(m.PeerURLs, func(url string) bool {
		a, err := runner.ParseAddress(url)
		return err == nil && a.Host.Addr().String() == host
	})
}

// IsHost is like IsCalled, and also knows a member with another name by the address of the inventory's host.
func (m Member) IsHost(v *runner.View, host string) bool {
	return m.IsCalled(host) || slices.ContainsFunc(v.Group("etcd"), func(p runner.Peer) bool {
		if p.Name != host {
			return false
		}
		published, _ := PublishedBy(p)
		return m.At(published.Peer)
	})
}

// Hex formats an ID as etcdctl does.
func Hex(id uint64) string { return strconv.FormatUint(id, 16) }

// At reports whether peer is one of the member's peer URLs, with or without TLS.
func (m Member) At(peer runner.Address) bool {
	return slices.ContainsFunc(m.PeerURLs, func(url string) bool { return IsAt(url, peer) })
}

// IsAt reports whether a URL has the IP address and the port of a, whatever its scheme.
func IsAt(url string, a runner.Address) bool {
	parsed, err := runner.ParseAddress(url)
	return err == nil && parsed.Host == a.Host
}

// Members returns the cluster's ID and its members. From etcd 3.5 on the list is linearizable; 3.4 returns the queried
// member's local view.
func (c Client) Members(ctx context.Context) (cluster uint64, members []Member, err error) {
	var answer struct {
		Header  header
		Members []memberJSON
	}
	if err := c.callAPI(ctx, "/v3/cluster/member/list", map[string]bool{"linearizable": true}, &answer); err != nil {
		return 0, nil, fmt.Errorf("cannot read the list of members: %w", err)
	}
	members, err = parseMembers(answer.Members)
	return answer.Header.ClusterID, members, err
}

// MemberAdd adds a member as a learner, which has no vote.
func (c Client) MemberAdd(ctx context.Context, peer runner.Address) error {
	in := map[string]any{"peerURLs": []runner.Address{peer}, "isLearner": true}
	return c.callAPI(ctx, "/v3/cluster/member/add", in, &struct{}{})
}

// MemberPromote promotes a learner to a voting member.
func (c Client) MemberPromote(ctx context.Context, id uint64) error {
	return c.callAPI(ctx, "/v3/cluster/member/promote", byID{ID: id}, &struct{}{})
}

// MemberRemove removes a member permanently: its data cannot be used afterwards.
func (c Client) MemberRemove(ctx context.Context, id uint64) error {
	return c.callAPI(ctx, "/v3/cluster/member/remove", byID{ID: id}, &struct{}{})
}

// MemberUpdate changes the addresses at which the other members reach this one.
func (c Client) MemberUpdate(ctx context.Context, id uint64, peer ...runner.Address) error {
	return c.callAPI(ctx, "/v3/cluster/member/update", byID{ID: id, PeerURLs: peer}, &struct{}{})
}

type byID struct {
	ID       uint64           `json:"ID,string"`
	PeerURLs []runner.Address `json:"peerURLs,omitempty"`
}

// PeerMembers gets the member list from a member's peer port, which works without a quorum. The error is a *Refusal if
// something other than etcd responds.
func PeerMembers(ctx context.Context, get Sender, peer runner.Address) (cluster uint64, members []Member, err error) {
	response, err := get(ctx, modules.Request{URL: peer.URL("/members"), Deadline: ShortDeadline, TLS: pki.TLS(peer)})
	if err != nil {
		return 0, nil, err
	}
	var list []memberJSON
	cluster, err = parseClusterID(response)
	if err == nil {
		err = json.Unmarshal(response.Body, &list)
	}
	if err == nil {
		members, err = parseMembers(list)
	}
	if err != nil || response.Status != statusOK {
		return 0, nil, &Refusal{Status: response.Status, Message: fmt.Sprintf("status %d at %s", response.Status,
			peer.URL("/members"))}
	}
	return cluster, members, nil
}

// PeerRevision gets the revision of a member's keys from its peer port, which works without a quorum. etcd hashes all
// keys for this request, so it can take a while.
func PeerRevision(ctx context.Context, get Sender, peer runner.Address) (int64, error) {
	url := peer.URL("/members/hashkv")
	response, err := get(ctx, modules.Request{URL: url, Body: []byte("{}"), Deadline: AnswerWithin, TLS: pki.TLS(peer)})
	if err != nil {
		return 0, err
	}
	if response.Status != statusOK {
		return 0, &Refusal{Status: response.Status, Message: fmt.Sprintf("status %d at %s", response.Status, url)}
	}
	var answer struct{ Header struct{ Revision int64 } }
	if err := json.Unmarshal(response.Body, &answer); err != nil {
		return 0, fmt.Errorf("cannot decode the response of %s: %w", url, err)
	}
	return answer.Header.Revision, nil
}

func parseClusterID(response *modules.Response) (uint64, error) {
	for name, value := range response.Header {
		if strings.EqualFold(name, "X-Etcd-Cluster-Id") {
			return strconv.ParseUint(value, 16, 64)
		}
	}
	return 0, errors.New("the response has no cluster ID")
}

// memberJSON is a member in JSON. The gateway encodes its ID as a string, and the peer port as a number.
type memberJSON struct {
	ID         json.Number
	Name       string
	PeerURLs   []string
	ClientURLs []string
	IsLearner  bool
}

func parseMembers(list []memberJSON) ([]Member, error) {
	members := make([]Member, len(list))
	for i, l := range list {
		id, err := strconv.ParseUint(l.ID.String(), 10, 64)
		if err != nil {
			return nil, errors.New("list of members: a member has no ID")
		}
		members[i] = Member{ID: id, Name: l.Name, PeerURLs: l.PeerURLs, ClientURLs: l.ClientURLs, Learner: l.IsLearner}
	}
	return members, nil
}
