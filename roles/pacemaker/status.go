package pacemaker

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/runner"
)

// clusterState is the state of the cluster, as crm_mon reports it.
type clusterState struct {
	Coordinator struct {
		Present bool `xml:"present,attr"`
		Quorum  bool `xml:"with_quorum,attr"`
	} `xml:"summary>current_dc"`
	Nodes []struct {
		Name    string `xml:"name,attr"`
		Online  bool   `xml:"online,attr"`
		Pending bool   `xml:"pending,attr"`
	} `xml:"nodes>node"`
}

func queryState(ctx context.Context, r modules.Reader) (clusterState, error) {
	return queryXML[clusterState](ctx, r, "status", "crm_mon", "--output-as", "xml")
}

// onlineNodes returns the members that are online and have finished joining.
func (s clusterState) onlineNodes() []string {
	var names []string
	for _, n := range s.Nodes {
		if n.Online && !n.Pending {
			names = append(names, n.Name)
		}
	}
	return names
}

// whyNotQuorate returns "" if a host is online in a cluster that has a quorum.
func (s clusterState) whyNotQuorate(host string) string {
	switch online := s.onlineNodes(); {
	case !s.Coordinator.Present || !s.Coordinator.Quorum:
		return "the balancers have no majority, so none has the addresses (online: " + strings.Join(online, ", ") + ")"
	case !strings.Contains(" "+strings.Join(online, " ")+" ", " "+host+" "):
		return host + " does not take part in the cluster of the balancers"
	}
	return ""
}

// statusFacts reports whether this balancer holds the addresses, and which balancers could take them over.
func statusFacts(ctx context.Context, o *runner.Observer) ([]runner.Fact, error) {
	list, err := virtual.Facts(ctx, o)
	if err != nil {
		return list, err
	}
	now, err := queryState(ctx, o)
	nodes := now.onlineNodes()
	online := runner.Fact{Name: "online", Value: strings.Join(nodes, " "), Values: values.List("online", nodes)}
	return append(list, online), err
}

// checkHealthy returns nil if clients can reach a balancer through the virtual IPs and the cluster can survive the loss
// of one more balancer.
func checkHealthy(ctx context.Context, o *runner.Observer) error {
	now, err := queryState(ctx, o)
	if err != nil {
		return err
	}
	if missing := now.whyNotQuorate(o.Host.Name); missing != "" {
		return errors.New(missing)
	}
	all := len(o.Group("balancers"))
	if online := now.onlineNodes(); len(online)-1 <= all/2 {
		return fmt.Errorf("only %d of %d balancers are online (%s): if one more fails, "+
			"no balancer will hold the virtual IPs", len(online), all, strings.Join(online, ", "))
	}
	published, _ := virtual.Of(o.Host)
	if silent := published.Silent(ctx, o); silent != "" {
		return errors.New(silent)
	}
	return nil
}
