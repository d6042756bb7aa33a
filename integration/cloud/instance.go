package cloud

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/integration/cloud/front"
	"github.com/pgrun/pgrun/integration/lab"
)

// maxUserData is EC2's limit.
const maxUserData = 16 << 10

// Spec describes an instance to launch.
type Spec struct {
	Name, Cluster, Groups string // the tags Name, pgrun:cluster and pgrun:groups
	Tags                  map[string]string
	LateTags              bool // it has no tags until Tag is called
	Region                string
	UserData              string
}

// Instance is an instance that EC2 lists.
type Instance struct {
	Spec
	ID      string
	Address netip.Addr
	Host    *lab.Host // nil until it boots
	disk    string
}

// Launch registers an instance with EC2 at a new address and boots it.
func (c *Cloud) Launch(ctx context.Context, spec Spec) (*Instance, error) {
	i, err := c.List(ctx, spec)
	if err != nil {
		return nil, err
	}
	return i, c.Boot(ctx, i)
}

// List registers an instance with EC2 as running, without booting a machine for it.
func (c *Cloud) List(ctx context.Context, spec Spec) (*Instance, error) {
	if len(spec.UserData) > maxUserData {
		return nil, fmt.Errorf("%s: the user data has %d bytes, but EC2 accepts at most %d", spec.Name, len(spec.UserData),
			maxUserData)
	}
	if !slices.Contains(c.Regions, spec.Region) {
		return nil, fmt.Errorf("%s: the lab has no region %q", spec.Name, spec.Region)
	}
	i := &Instance{Spec: spec}
	c.mu.Lock()
	c.launched[spec.Region]++
	// AWS reserves the first four addresses
	i.Address = c.subnetAddress(int(c.Network(spec.Region).Addr().As4()[3]) + 4 + c.launched[spec.Region])
	c.mu.Unlock()
	ids, err := c.callEC2(ctx, spec.Region, "RunInstances", url.Values{
		"ImageId": {"ami-12345678"}, "InstanceType": {"m5.large"}, "MinCount": {"1"}, "MaxCount": {"1"},
		"SubnetId": {c.subnets[spec.Region]}, "PrivateIpAddress": {i.Address.String()},
	})
	if err != nil {
		return nil, err
	}
	if i.ID = ids.Instance; spec.LateTags {
		return i, nil
	}
	return i, c.Tag(ctx, i)
}

// Tag gives an instance its tags.
func (c *Cloud) Tag(ctx context.Context, i *Instance) error {
	tags := map[string]string{"Name": i.Name, "pgrun:cluster": i.Cluster, "pgrun:groups": i.Groups}
	maps.Copy(tags, i.Tags)
	form, n := url.Values{"ResourceId.1": {i.ID}}, 0
	for key, value := range tags {
		if value != "" {
			n++
			form.Set("Tag."+strconv.Itoa(n)+".Key", key)
			form.Set("Tag."+strconv.Itoa(n)+".Value", value)
		}
	}
	_, err := c.callEC2(ctx, i.Region, "CreateTags", form)
	return err
}

// Boot starts the machine of a listed instance and returns while cloud-init is still running. /var/lib/postgresql is
// the volume left by a terminated instance of the same name, or a new one.
func (c *Cloud) Boot(ctx context.Context, i *Instance) error {
	err := c.updateState(ctx, func(s *front.State) {
		s.Instances[i.Address] = front.Instance{ID: i.ID, Region: i.Region, UserData: i.UserData}
		i.disk = cmp.Or(c.disks[i.Name], i.ID)
		delete(c.disks, i.Name)
	})
	if err != nil {
		return err
	}
	if err := checkEndpoints(c.endpointVars(), c.Lab.Subnet); err != nil {
		return err
	}
	if i.Host, err = c.Lab.Add(ctx, i.Name, i.Address, c.instanceExtras(i)); err != nil {
		return err
	}
	env, err := i.Host.Exec(ctx, "systemctl", "show-environment")
	if err != nil {
		return err
	}
	return checkEndpoints(strings.Fields(env), c.Lab.Subnet)
}

// instanceExtras puts the user data in the NoCloud seed, and sets the endpoints for units, logins, sudo and Exec.
func (c *Cloud) instanceExtras(i *Instance) lab.Extras {
	boot := blockMetadataRoute + `mkdir -p /var/lib/cloud/seed
ln -sfn /seed /var/lib/cloud/seed/nocloud
chmod 0600 /seed/user-data
chown postgres: /disk
mount --bind /disk /var/lib/postgresql
`
	for _, region := range c.Regions {
		if region != i.Region {
			boot += fmt.Sprintf("ip route add %s via %s\n", c.Network(region), c.AWS.Address)
		}
	}
	return lab.Extras{
		Stage: "instance", Boot: boot, Disk: i.disk,
		Env: map[string]string{apiVariable: c.apiURL(), metadataVariable: c.Metadata()},
		Files: map[string]string{
			"/seed/user-data":                     i.UserData,
			"/seed/meta-data":                     "instance-id: " + i.ID + "\n",
			"/etc/systemd/system.conf.d/lab.conf": "[Manager]\nDefaultEnvironment=" + strings.Join(c.endpointVars(), " ") + "\n",
			"/etc/environment":                    strings.Join(c.endpointVars(), "\n") + "\n",
			"/etc/sudoers.d/lab":                  "Defaults env_file=/etc/environment\n",
		},
	}
}

func (c *Cloud) callInstanceAction(ctx context.Context, action string, i *Instance) error {
	_, err := c.callEC2(ctx, i.Region, action, url.Values{"InstanceId.1": {i.ID}})
	return err
}

// Terminate destroys an instance without a shutdown. EC2 keeps listing it, without an address.
func (c *Cloud) Terminate(ctx context.Context, i *Instance) error {
	if i.Host != nil {
		if err := i.Host.Remove(ctx); err != nil {
			return err
		}
		c.mu.Lock()
		c.disks[i.Name] = i.disk
		c.mu.Unlock()
	}
	return c.callInstanceAction(ctx, "TerminateInstances", i)
}

// Stop powers off an instance. It keeps its address and its disks.
func (c *Cloud) Stop(ctx context.Context, i *Instance) error {
	if i.Host != nil {
		if err := i.Host.Kill(ctx); err != nil {
			return err
		}
	}
	return c.callInstanceAction(ctx, "StopInstances", i)
}

// Start boots a stopped instance.
func (c *Cloud) Start(ctx context.Context, i *Instance) error {
	if err := c.callInstanceAction(ctx, "StartInstances", i); err != nil {
		return err
	}
	return i.Host.PowerOn(ctx)
}

// Reboot resets an instance. EC2 lists it as running throughout.
func (c *Cloud) Reboot(ctx context.Context, i *Instance) error {
	if err := i.Host.Kill(ctx); err != nil {
		return err
	}
	return i.Host.PowerOn(ctx)
}
