// Package cloud is an AWS on one machine. moto keeps instances, parameters and buckets; package front stands before it;
// and each instance is a lab host that real cloud-init boots with its user data.
//
//	c, err := cloud.Up(ctx, cloud.Config{Name: "try", Dir: dir, Regions: []string{"eu-west-1", "eu-central-1"}})
//	db1, err := c.Launch(ctx, cloud.Spec{Name: "db1", Region: "eu-west-1", Groups: "etcd,postgres", UserData: text})
//
// Each region has a quarter of the lab's subnet as its network, and reaches the others through the host aws, which
// delays every packet. That host and this machine reach all directly.
//
// Nothing may contact a real cloud: every process gets both endpoint variables, and none of the user's credentials.
package cloud

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/pgrun/pgrun/integration/cloud/front"
	"github.com/pgrun/pgrun/integration/docker"
	"github.com/pgrun/pgrun/integration/lab"
)

// Delay is how long a packet takes from one region to another.
const Delay = 12 * time.Millisecond

// Config says what a cloud is.
type Config struct {
	Name, Dir string   // of the lab
	Regions   []string // three at most
	Ansible   bool     // the host aws has ansible-inventory with amazon.aws
}

// Cloud is a running one. Its methods may be called at the same time.
type Cloud struct {
	Lab     *lab.Lab
	AWS     *lab.Host
	Regions []string
	subnets map[string]string // their IDs, by region

	mu       sync.Mutex
	state    front.State
	launched map[string]int    // by region
	disks    map[string]string // those that terminated instances have left, by the instance's name
}

// Up makes a cloud without instances. Lab.Down removes it.
func Up(ctx context.Context, config Config) (*Cloud, error) {
	if n := len(config.Regions); n < 1 || n > 3 {
		return nil, fmt.Errorf("a cloud has one to three regions, not %d", n)
	}
	extras := lab.Extras{Stage: "aws", Boot: noMetadata, Devices: []string{"/dev/net/tun"}}
	if config.Ansible {
		extras.Stage = "ansible"
	}
	l, err := lab.Up(ctx, lab.Config{Name: config.Name, Dir: config.Dir, Hosts: []string{"aws"}, Extras: extras})
	if err != nil {
		return nil, err
	}
	c := &Cloud{
		Lab: l, AWS: l.Hosts[0], Regions: config.Regions, subnets: map[string]string{},
		state:    front.State{Instances: map[netip.Addr]front.Instance{}},
		launched: map[string]int{}, disks: map[string]string{},
	}
	if err := c.start(ctx); err != nil {
		return nil, errors.Join(err, l.Down(context.WithoutCancel(ctx)))
	}
	return c, nil
}

// detour sends through the TUN device what only passes a host.
const detour = `ip tuntap add far mode tun
ip link set far txqueuelen 8192 up
ip route add default dev far table 100
ip rule add iif eth0 table 100
sysctl --quiet net.ipv4.ip_forward=1 net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.far.rp_filter=0
`

// services gives the metadata service an address of its own, as on EC2.
const services = detour + `ip address add %[1]s/32 dev eth0
run="systemd-run --quiet --setenv=AWS_ENDPOINT_URL --setenv=AWS_EC2_METADATA_SERVICE_ENDPOINT"
$run --unit=moto --setenv=MOTO_EC2_LOAD_DEFAULT_AMIS=false python3 -m moto.server --host %[2]s --port 5000
$run --unit=front --nice=-10 /usr/local/bin/front -metadata %[1]s:80 -api %[2]s:4566 -moto %[2]s:5000 \
  -tun far -delay %[3]s`

func (c *Cloud) start(ctx context.Context) error {
	// What a lab has for a static inventory is in the way of pgrun init.
	if err := errors.Join(os.Remove(c.Lab.Inventory()), os.RemoveAll(filepath.Join(c.Lab.Dir, "secrets"))); err != nil {
		return err
	}
	if err := installFront(ctx, c.AWS); err != nil {
		return err
	}
	if _, err := c.OnAWS(ctx, "sh", "-ec", fmt.Sprintf(services, c.address(9), c.AWS.Address, Delay)); err != nil {
		return err
	}
	if err := c.await(ctx); err != nil {
		log, _ := c.AWS.Exec(context.WithoutCancel(ctx), "journalctl", "--lines=30", "--unit=moto", "--unit=front")
		return fmt.Errorf("%w\n%s", err, log)
	}
	for _, region := range c.Regions {
		if err := c.makeSubnet(ctx, region); err != nil {
			return err
		}
	}
	return nil
}

func installFront(ctx context.Context, h *lab.Host) error {
	dir, err := os.MkdirTemp("", "pgrun-front-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if _, err := docker.Run(ctx, nil, "env", "CGO_ENABLED=0", "go", "build", "-o", dir,
		"github.com/pgrun/pgrun/integration/cmd/front"); err != nil {
		return err
	}
	return h.Copy(ctx, dir, "/usr/local/bin", "front")
}

// await returns when moto and the front answer.
func (c *Cloud) await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for {
		_, ofMoto := send(ctx, http.MethodGet, c.moto()+"/", signed("s3", c.Regions[0]), nil)
		_, ofFront := c.Struck(ctx)
		err := errors.Join(ofMoto, ofFront)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the lab's AWS does not answer: %w", err)
		case <-time.After(300 * time.Millisecond):
		}
	}
}

func (c *Cloud) endpoint() string { return fmt.Sprintf("http://%s:4566", c.AWS.Address) }

func (c *Cloud) address(last int) netip.Addr {
	octets := c.Lab.Subnet.Addr().As4()
	octets[3] = byte(last)
	return netip.AddrFrom4(octets)
}

// Network returns the addresses of a region.
func (c *Cloud) Network(region string) netip.Prefix {
	return netip.PrefixFrom(c.address(64*(1+slices.Index(c.Regions, region))), 26)
}

// change tells the front a new state.
func (c *Cloud) change(ctx context.Context, edit func(*front.State)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	edit(&c.state)
	text, err := json.Marshal(c.state)
	if err != nil {
		return err
	}
	_, err = send(ctx, http.MethodPut, c.endpoint()+"/lab", http.Header{}, bytes.NewReader(text))
	return err
}

// Inject replaces the faults of the API.
func (c *Cloud) Inject(ctx context.Context, faults front.Faults) error {
	return c.change(ctx, func(s *front.State) { s.Faults = faults })
}

// Struck says how often the faults have struck since the last Inject, Launch, CutSite or Heal.
func (c *Cloud) Struck(ctx context.Context) (counts front.Counts, err error) {
	text, err := send(ctx, http.MethodGet, c.endpoint()+"/lab", http.Header{}, nil)
	if err != nil {
		return counts, err
	}
	err = json.Unmarshal(text, &counts)
	return counts, err
}

// CutSite drops all packets between a region and the others. Its instances still reach each other and the API.
func (c *Cloud) CutSite(ctx context.Context, region string) error {
	return c.change(ctx, func(s *front.State) { s.Cut = append(s.Cut, c.Network(region)) })
}

// Heal joins all regions again.
func (c *Cloud) Heal(ctx context.Context) error {
	return c.change(ctx, func(s *front.State) { s.Cut = nil })
}
