package control

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
)

// A run may read a source cluster (runner.Variable.Source). That cluster's hosts are in no play and get no worker, so
// no step can change them.

// withoutSource removes the hosts of the source cluster. It returns nil if the source is not valid.
func (p *Plan) withoutSource(allowed []string) []string {
	if p.source == "" || len(allowed) == 0 {
		return allowed
	}
	inv := p.options.Inventory
	var clusters []string
	for _, host := range inv.Hosts {
		if name := p.keys.ClusterName(host); inv.InKnownGroup(host) && !slices.Contains(clusters, name) {
			clusters = append(clusters, name)
		}
	}
	if !slices.Contains(clusters, p.source) {
		p.options.Problems.Add(config.Pos{File: "-e"}, "", "the inventory has no cluster %q%s: use the %s of "+
			"the source", p.source, spelling.DidYouMean(p.source, clusters), p.keys.Cluster)
		return nil
	}
	allowed = slices.DeleteFunc(allowed,
		func(host string) bool { return p.keys.ClusterName(inv.Host(host)) == p.source })
	if !slices.ContainsFunc(allowed, p.isInKnownGroup) {
		p.options.Problems.Add(config.Pos{File: "-e"}, "", "%s cannot be a copy of itself, and the run has no other "+
			"cluster: give the copy hosts and a %s of its own, and select those hosts with -l", p.source, p.keys.Cluster)
	}
	return allowed
}

// describeSource makes the source cluster known to the views of the hosts.
func (p *Plan) describeSource() {
	if p.source == "" {
		return
	}
	source := &runner.Watched{Name: p.source, Hosts: p.fleet.clusters[p.source][""]}
	for _, m := range p.fleet.members {
		m.watch.Source = source
	}
}

// tunnelsFor returns the tunnels that an action may use on a host, or nil if it needs none.
func (p *Plan) tunnelsFor(host string, entry playbooks.RoleEntry) []platform.Tunnel {
	if !p.entryHasScope(entry, platform.ReadsSource) {
		return nil
	}
	m := p.fleet.byName[host]
	if reader, is := p.fleet.extendedRole(m, entry.Role).(platform.SourceReader); is {
		return reader.Tunnels(p.fleet.roleView(m, entry.Role))
	}
	return nil
}

// resolveSourceLogins reads how to log in to the source's hosts. No other secret of the source is read.
func (p *Plan) resolveSourceLogins(ctx context.Context) {
	if p.source == "" {
		return
	}
	for entry, hosts := range p.roleEntries() {
		for _, host := range hosts {
			for _, tunnel := range p.tunnelsFor(host, entry) {
				connection, err := p.options.Inventory.ResolveConnection(ctx, p.fleet.byName[tunnel.Host].host)
				p.options.Problems.Absorb(err)
				p.connections[tunnel.Host] = connection
			}
		}
	}
}

// dispatchWithSource is like dispatch. If the work reads the source cluster, a tunnel is open meanwhile.
func (r *run) dispatchWithSource(ctx context.Context, l *link, play playbooks.Play, request wire.Request) error {
	if action := request.Turn; action != nil {
		tunnels := r.plan.tunnelsFor(l.host, playbooks.RoleEntry{Role: action.Role, Action: action.Name})
		closeTunnel, err := r.openFirstTunnel(ctx, l, tunnels)
		if err != nil {
			r.failHost(l, play, err)
			return err
		}
		defer closeTunnel()
	}
	_, err := r.dispatch(ctx, l, play, request)
	return err
}

func (r *run) openFirstTunnel(ctx context.Context, l *link, tunnels []platform.Tunnel) (func(), error) {
	var failures []error
	for _, tunnel := range tunnels {
		server, err := r.startTunnelEnd(ctx, tunnel.Host, tunnel.Server)
		if err != nil {
			failures = append(failures, fmt.Errorf("cannot read %s through %s: %w", r.plan.source, tunnel.Host, err))
			continue
		}
		// A check must not replace the files of a real run's tunnel.
		if err := r.checkNotOvertaken(ctx, l); err != nil {
			_ = server.Close()
			return nil, err
		}
		client, err := r.startTunnelEnd(ctx, l.host, append(slices.Clip(tunnel.Client), server.greeting))
		if err != nil {
			_ = server.Close()
			return nil, err
		}
		return joinTunnel(server, client), nil
	}
	return func() {}, errors.Join(failures...)
}

// tunnelOpener is a Transport that can start the ends of tunnels.
type tunnelOpener interface {
	OpenTunnel(ctx context.Context, c inventory.Connection, host string) (Stream, error)
}

// tunnelEnd is a running helper command that has printed its greeting.
type tunnelEnd struct {
	Stream
	output   *bufio.Reader
	greeting string
}

func (r *run) startTunnelEnd(ctx context.Context, host string, args []string) (*tunnelEnd, error) {
	opener, can := r.options.Transport.(tunnelOpener)
	if _, canSudo := opener.(Remote); r.plan.connections[host].Local && !canSudo {
		opener = inProcess{}
	} else if !can {
		return nil, errors.New("this program's transport has no method OpenTunnel")
	}
	stream, err := opener.OpenTunnel(ctx, r.plan.connections[host], host)
	if err != nil {
		return nil, err
	}
	defer time.AfterFunc(helloTimeout, func() { _ = stream.Close() }).Stop()
	_ = json.NewEncoder(stream).Encode(args) // after a failure there is no greeting
	output := bufio.NewReader(stream)
	line, _ := output.ReadSlice('\n')
	greeting, ready := strings.CutPrefix(strings.TrimSpace(string(line)), helper.Ready)
	if !ready {
		_ = stream.Close()
		return nil, fmt.Errorf("the tunnel did not open: %q", cmp.Or(greeting, stream.Tail()))
	}
	return &tunnelEnd{Stream: stream, output: output, greeting: greeting}, nil
}

// joinTunnel copies between two ends until one of them exits, or until the returned function is called.
func joinTunnel(server, client *tunnelEnd) (closeTunnel func()) {
	exited := make(chan struct{})
	go func() {
		_, _ = io.Copy(client, server.output)
		_ = client.CloseWrite()
	}()
	go func() {
		defer close(exited)
		_, _ = io.Copy(server, client.output)
		_ = server.Close()
		_, _ = io.Copy(io.Discard, client.output)
	}()
	return func() {
		_ = server.Close()
		select {
		case <-exited: // the client has removed its files
		case <-time.After(cancelTimeout):
		}
		_ = client.Close()
	}
}

// handleSlotRequest answers a queries.SlotRequest, which is the only way in which an import reaches its source's hosts.
func (r *run) handleSlotRequest(from string, input []byte) (response, error) {
	var request queries.SlotRequest
	err := json.Unmarshal(input, &request)
	role, isImporting := r.plan.findImportingRole(from)
	isChange := len(request.Databases) > 0
	if err != nil || !isImporting || len(request.Hosts) != len(request.Ports) || isChange && r.options.Check {
		return nil, protocolError("an unexpected request for slots")
	}
	if isChange && r.options.Local {
		return respondNoOtherHost, nil
	}
	return func() ([]byte, error) {
		var answers []*slotAnswer
		var group sync.WaitGroup
		sources := r.plan.findClustersAt(request)
		for _, m := range r.plan.fleet.members {
			if !sources[m.cluster] || m.cluster == r.plan.Cluster(from) || !role.On(m.peer) {
				continue
			}
			answer := &slotAnswer{Host: m.host.Name}
			if answers = append(answers, answer); isChange {
				group.Go(func() { r.changeSlots(role.Name, request, answer) })
			}
		}
		group.Wait()
		return json.Marshal(answers)
	}, nil
}

// findImportingRole returns the role with which a host runs a step of an import, if it does.
func (p *Plan) findImportingRole(host string) (runner.Entry, bool) {
	m := p.fleet.byName[host]
	for entry, hosts := range p.roleEntries() {
		role, _ := p.options.Registry.Find(entry.Role)
		_, keepsSlots := runner.ActionOf(role.Extended(m.roles[entry.Role]), queries.SourceSlots)
		if keepsSlots && strings.HasPrefix(entry.Action, "import-") && slices.Contains(hosts, host) && role.On(m.peer) {
			return role, true
		}
	}
	return runner.Entry{}, false
}

// findClustersAt returns the clusters that have one of the request's endpoints.
func (p *Plan) findClustersAt(request queries.SlotRequest) map[string]bool {
	clusters := map[string]bool{}
	for _, m := range p.fleet.members {
		for _, endpoint := range slices.Concat(m.peer.Doors(runner.DoorServer), m.peer.Doors(runner.DoorWrites)) {
			names := []string{endpoint.Address.String(), m.peer.Second.String(), m.peer.Name}
			for i, host := range request.Hosts {
				if slices.Contains(names, host) && request.Ports[i] == strconv.Itoa(endpoint.Port) {
					clusters[m.cluster] = true
				}
			}
		}
	}
	return clusters
}

// changeSlots runs queries.SourceSlots on answer.Host.
func (r *run) changeSlots(role string, request queries.SlotRequest, answer *slotAnswer) {
	given, _ := json.Marshal(request) // strings always have an encoding
	l, err := r.openAssistant(r.connecting, answer.Host, role, map[string]string{queries.SourceSlots: string(given)})
	if err != nil {
		answer.Unknown = err.Error()
		return
	}
	answer.Value.States = queries.ByName{}
	collect := reporter(func(_, _ string, e runner.Event) {
		if e.Event == runner.EventStep {
			answer.Value.States[e.Step] = string(e.State)
		}
	})
	l.lentTo.Store(&collect)
	if err = callAssistant(r.connecting, l, wire.Action{Role: role, Name: queries.SourceSlots}); err == nil {
		return
	}
	if failure := failureOf(err); failure.Kind == advice.KindRefused {
		answer.Value.Refusal = &failure.Problem
	} else {
		answer.Unknown = err.Error()
	}
}

type slotAnswer = consult.Answer[queries.SlotOutcome]
