// Package cloud simulates AWS on one machine. moto stores instances, parameters and buckets, and package front is a
// proxy in front of it. Each instance is a lab host that the real cloud-init boots with its user data.
//
//	c, err := cloud.Up(ctx, cloud.Config{Name: "try", Dir: dir, Regions: []string{"eu-west-1", "eu-central-1"}})
//	db1, err := c.Launch(ctx, cloud.Spec{Name: "db1", Region: "eu-west-1", Groups: "etcd,postgres", UserData: text})
//
// Each region gets a quarter of the lab's subnet. Traffic between regions is routed through the host aws, which delays
// every packet. That host and the local machine reach all regions directly.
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

// Config configures a cloud.
type Config struct {
	Name, Dir string   // of the lab
	Regions   []string // three at most
	Ansible   bool     // install ansible-inventory and amazon.aws on the host aws
}

// Cloud is a running simulated cloud. It is safe for concurrent use.
type Cloud struct {
	Lab     *lab.Lab
	AWS     *lab.Host
	Regions []string
	subnets map[string]string // subnet IDs, by region

	mu       sync.Mutex
	state    front.State
	launched map[string]int    // by region
	disks    map[string]string // disks left by terminated instances, by instance name
}

// Up creates a cloud without instances. Lab.Down removes it.
func Up(ctx context.Context, config Config) (*Cloud, error) {
	if n := len(config.Regions); n < 1 || n > 3 {
		return nil, fmt.Errorf("a cloud has one to three regions, not %d", n)
	}
	extras := lab.Extras{Stage: "aws", Boot: blockMetadataRoute, Devices: []string{"/dev/net/tun"}}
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

// tunRoutingScript routes a host's forwarded traffic through the TUN device.
const tunRoutingScript = `ip tuntap add far mode tun
ip link set far txqueuelen 8192 up
ip route add default dev far table 100
ip rule add iif eth0 table 100
sysctl --quiet net.ipv4.ip_forward=1 net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.far.rp_filter=0
`

// servicesScript starts moto and the front. The metadata service gets its own address, as on EC2.
const servicesScript = tunRoutingScript + `ip address add %[1]s/32 dev eth0
run="systemd-run --quiet --setenv=AWS_ENDPOINT_URL --setenv=AWS_EC2_METADATA_SERVICE_ENDPOINT"
$run --unit=moto --setenv=MOTO_EC2_LOAD_DEFAULT_AMIS=false python3 -m moto.server --host %[2]s --port 5000
$run --unit=front --nice=-10 /usr/local/bin/front -metadata %[1]s:80 -api %[2]s:4566 -moto %[2]s:5000 \
  -tun far -delay %[3]s`

func (c *Cloud) start(ctx context.Context) error {
	// The lab's static inventory and secrets would conflict with pgrun init.
	if err := errors.Join(os.Remove(c.Lab.Inventory()), os.RemoveAll(filepath.Join(c.Lab.Dir, "secrets"))); err != nil {
		return err
	}
	if err := installFront(ctx, c.AWS); err != nil {
		return err
	}
	if _, err := c.OnAWS(ctx, "sh", "-ec", fmt.Sprintf(servicesScript, c.subnetAddress(9), c.AWS.Address,
		Delay)); err != nil {
		return err
	}
	if err := c.awaitServices(ctx); err != nil {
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

// awaitServices waits until moto and the front respond.
func (c *Cloud) awaitServices(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for {
		_, ofMoto := sendRequest(ctx, http.MethodGet, c.motoURL()+"/", fakeAuthHeader("s3", c.Regions[0]), nil)
		_, ofFront := c.Struck(ctx)
		err := errors.Join(ofMoto, ofFront)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the lab's AWS does not respond: %w", err)
		case <-time.After(300 * time.Millisecond):
		}
	}
}

func (c *Cloud) apiURL() string { return fmt.Sprintf("http://%s:4566", c.AWS.Address) }

func (c *Cloud) subnetAddress(last int) netip.Addr {
	octets := c.Lab.Subnet.Addr().As4()
	octets[3] = byte(last)
	return netip.AddrFrom4(octets)
}

// Network returns the addresses of a region.
func (c *Cloud) Network(region string) netip.Prefix {
	return netip.PrefixFrom(c.subnetAddress(64*(1+slices.Index(c.Regions, region))), 26)
}

// updateState edits the state and sends it to the front.
func (c *Cloud) updateState(ctx context.Context, edit func(*front.State)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	edit(&c.state)
	text, err := json.Marshal(c.state)
	if err != nil {
		return err
	}
	_, err = sendRequest(ctx, http.MethodPut, c.apiURL()+"/lab", http.Header{}, bytes.NewReader(text))
	return err
}

// Inject replaces the faults of the API.
func (c *Cloud) Inject(ctx context.Context, faults front.Faults) error {
	return c.updateState(ctx, func(s *front.State) { s.Faults = faults })
}

// Struck returns how often each fault was triggered since the last Inject, Launch, CutSite or Heal.
func (c *Cloud) Struck(ctx context.Context) (counts front.Counts, err error) {
	text, err := sendRequest(ctx, http.MethodGet, c.apiURL()+"/lab", http.Header{}, nil)
	if err != nil {
		return counts, err
	}
	err = json.Unmarshal(text, &counts)
	return counts, err
}

// CutSite drops all packets between a region and the others. Its instances still reach each other and the API.
func (c *Cloud) CutSite(ctx context.Context, region string) error {
	return c.updateState(ctx, func(s *front.State) { s.Cut = append(s.Cut, c.Network(region)) })
}

// Heal reconnects all regions.
func (c *Cloud) Heal(ctx context.Context) error {
	return c.updateState(ctx, func(s *front.State) { s.Cut = nil })
}
