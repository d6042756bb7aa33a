package inventory_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
)

type zone struct {
	mu    sync.Mutex
	asked []string
}

func (z *zone) LookupNetIP(_ context.Context, _, name string) (found []netip.Addr, err error) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.asked = append(z.asked, name)
	records := map[string]string{"one": "::ffff:10.0.0.1 ::1", "two": "10.0.0.2 10.0.0.3", "self": "127.0.1.1"}
	for address := range strings.FieldsSeq(records[name]) {
		found = append(found, netip.MustParseAddr(address))
	}
	if found == nil {
		return nil, &net.DNSError{Err: "no such host"}
	}
	return found, nil
}

func TestAddressesFromDNS(t *testing.T) {
	const text = "one\nalias ansible_host=one\ntwo\nself\nnone\nset address=10.0.0.9\nip ansible_host=10.0.0.8\nother\n"
	z, dirPath := &zone{}, writeFiles(t, map[string]string{"hosts": text})
	inv := inventory.LoadWith(t.Context(), inventory.Options{Paths: []string{dirPath}, Resolver: z}, &config.Problems{})
	inv.Involve(inv.Hosts[:len(inv.Hosts)-1], &config.Problems{})
	if inv.ClusterAddress(inv.Host("set"), &config.Problems{}); z.asked != nil {
		t.Errorf("asked for %v without need", z.asked)
	}
	for name, want := range map[string]string{
		"one": "10.0.0.1 <nil>", "alias": "10.0.0.1 <nil>", "set": "10.0.0.9 <nil>", "ip": "10.0.0.8 <nil>",
		"two":   "two has several addresses [10.0.0.2 10.0.0.3]; set `address: IP`",
		"self":  "self has only loopback",
		"none":  "none cannot be resolved (no such host); set `address: IP`",
		"other": "reach it: set `address: IP`",
	} {
		var p config.Problems
		if got := fmt.Sprint(inv.ClusterAddress(inv.Host(name), &p), p.Err()); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
	if slices.Sort(z.asked); fmt.Sprint(z.asked) != "[none one self two]" {
		t.Errorf("asked for %v", z.asked)
	}
}

func TestAMistypedRangeEndsTheLookups(t *testing.T) {
	z, dirPath := &zone{}, writeFiles(t, map[string]string{"hosts.yml": `all: {hosts: {"n[00001:90000]": {}}}`})
	inv := inventory.LoadWith(t.Context(), inventory.Options{Paths: []string{dirPath}, Resolver: z}, &config.Problems{})
	inv.Involve(inv.Hosts, &config.Problems{})
	inv.CheckAddresses(inv.Hosts, &config.Problems{})
	for name, want := range map[string]string{"n00001": "cannot be resolved", "n90000": "was not looked up"} {
		var p config.Problems
		if inv.ClusterAddress(inv.Host(name), &p); !strings.Contains(fmt.Sprint(p.Err()), want) {
			t.Errorf("%s: %v, want %s", name, p.Err(), want)
		}
	}
	if len(z.asked) != 32 {
		t.Errorf("%d names were looked up", len(z.asked))
	}
}
