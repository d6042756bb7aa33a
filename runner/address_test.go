package runner_test

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/runner"
)

func TestAddress(t *testing.T) {
	for _, text := range []string{"http://10.0.0.11:2379", "https://[fd00::1]:2380"} {
		a, err := runner.ParseAddress(text)
		if err != nil || a.String() != text || a.URL("/health") != text+"/health" {
			t.Errorf("%s: %v, %v", text, a, err)
		}
		var back runner.Address
		raw, err := json.Marshal(a)
		if err != nil || json.Unmarshal(raw, &back) != nil || back != a {
			t.Errorf("%s: travels as %s and arrives as %v (%v)", text, raw, back, err)
		}
	}
	if a := runner.HTTP(netip.MustParseAddr("10.0.0.1"), 80); a.String() != "http://10.0.0.1:80" || a.Port() != 80 {
		t.Error(a)
	}
	if none := (runner.Address{}); none.String() != "" || none.IsValid() {
		t.Error(none)
	}
}

func TestInvalidAddresses(t *testing.T) {
	for _, text := range []string{
		"10.0.0.1:80", "http://db1:80", "http://10.0.0.1", "http://u:p@10.0.0.1:80", "http://10.0.0.1:80/x", "http://10.0.0.1:80?a", "http://[fe80::1%25eth0]:80", "ftp://10.0.0.1:80", "http://10.0.0.1:99999",
	} {
		if a, err := runner.ParseAddress(text); err == nil {
			t.Errorf("%s: %v", text, a)
		}
	}
}

// A port conflict is reported only for the role that comes later in the registry.
func TestCheckPorts(t *testing.T) {
	host := runner.Peer{Claims: []runner.Claims{
		{Role: "etcd", Ports: []runner.Port{
			{Number: 2379, Key: "client_port", What: "etcd"},
			{Number: 2379, Key: "peer_port", What: "etcd for members"},
		}},
		{Role: "haproxy", Ports: []runner.Port{
			{Number: 2379, Key: "writes_port", What: "HAProxy"},
			{Number: 5001, Key: "replicas_port"},
			{Number: 70000, Key: "statistics_port"},
		}},
		{Role: "patroni", Ports: []runner.Port{{Number: 0, Key: "rest_port"}}},
		{Role: "metrics", Ports: []runner.Port{
			{Number: 2379, Protocol: "udp", Key: "port", What: "statsd"},
			{Number: 65536, Protocol: "udp", Key: "other"},
			{Number: 2379, Protocol: "udp", Key: "third"},
		}},
		{Role: "keepalived", Ports: []runner.Port{{Number: 112, Protocol: "vrrp"}, {Number: 112, Protocol: "vrrp"}}},
	}}
	for role, want := range map[string]string{
		"etcd": "peer_port: 2379 is the port of etcd (etcd.client_port) on this host too",
		"haproxy": "writes_port: 2379 is the port of etcd (etcd.client_port) on this host too\n" +
			"statistics_port: 70000 is not a TCP port; use a number between 1 and 65535",
		"patroni": "rest_port: 0 is not a TCP port; use a number between 1 and 65535",
		"metrics": "other: 65536 is not a UDP port; use a number between 1 and 65535\n" +
			"third: 2379 is the port of statsd (metrics.port) on this host too",
		"keepalived": "",
		"os":         "",
	} {
		var told []string
		platform.CheckPorts(runner.NewView("main", host, nil, nil, func(key, message string, _ bool) {
			told = append(told, fmt.Sprintf("%s: %s", key, message))
		}), role)
		if got := strings.Join(told, "\n"); got != want {
			t.Errorf("%s: %q, want %q", role, got, want)
		}
	}
}
