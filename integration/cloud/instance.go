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

// mostUserData is EC2's limit.
const mostUserData = 16 << 10

// Spec says what an instance is.
type Spec struct {
	Name, Cluster, Groups string // the tags Name, pgrun:cluster and pgrun:groups
	Tags                  map[string]string
	LateTags              bool // it has no tags until Tag is called
	Region                string
	UserData              string
}

// Instance is one that EC2 lists.
type Instance struct {
	Spec
	ID      string
	Address netip.Addr
	Host    *lab.Host // nil until it boots
	disk    string
}

// Launch has EC2 list an instance at a new address, and boots it.
func (c *Cloud) Launch(ctx context.Context, spec Spec) (*Instance, error) {
	i, err := c.List(ctx, spec)
	if err != nil {
		return nil, err
	}
	return i, c.Boot(ctx, i)
}

// List has EC2 list an instance as running, with no machine behind it yet.
func (c *Cloud) List(ctx context.Context, spec Spec) (*Instance, error) {
	if len(spec.UserData) > mostUserData {
		return nil, fmt.Errorf("%s: user data of %d bytes, and EC2 takes %d", spec.Name, len(spec.UserData), mostUserData)
	}
	if !slices.Contains(c.Regions, spec.Region) {
		return nil, fmt.Errorf("%s: the lab has no region %q", spec.Name, spec.Region)
	}
	i := &Instance{Spec: spec}
	c.mu.Lock()
	c.launched[spec.Region]++
	i.Address = c.address(int(c.Network(spec.Region).Addr().As4()[3]) + 4 + c.launched[spec.Region]) // AWS keeps four
	c.mu.Unlock()
	ids, err := c.ec2(ctx, spec.Region, "RunInstances", url.Values{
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
	_, err := c.ec2(ctx, i.Region, "CreateTags", form)
	return err
}

// Boot starts the machine of a listed instance, and returns while cloud-init still works. /var/lib/postgresql is the
// volume that a terminated namesake has left, or a new one.
func (c *Cloud) Boot(ctx context.Context, i *Instance) error {
	err := c.change(ctx, func(s *front.State) {
		s.Instances[i.Address] = front.Instance{ID: i.ID, Region: i.Region, UserData: i.UserData}
		i.disk = cmp.Or(c.disks[i.Name], i.ID)
		delete(c.disks, i.Name)
	})
	if err != nil {
		return err
	}
	if err := confined(c.endpoints(), c.Lab.Subnet); err != nil {
		return err
	}
	if i.Host, err = c.Lab.Add(ctx, i.Name, i.Address, c.machine(i)); err != nil {
		return err
	}
	env, err := i.Host.Exec(ctx, "systemctl", "show-environment")
	if err != nil {
		return err
	}
	return confined(strings.Fields(env), c.Lab.Subnet)
}

// machine has the user data in NoCloud's seed, and the endpoints for units, logins, sudo and Exec.
func (c *Cloud) machine(i *Instance) lab.Extras {
	boot := noMetadata + `mkdir -p /var/lib/cloud/seed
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
		Env: map[string]string{apiVariable: c.endpoint(), metadataVariable: c.Metadata()},
		Files: map[string]string{
			"/seed/user-data":                     i.UserData,
			"/seed/meta-data":                     "instance-id: " + i.ID + "\n",
			"/etc/systemd/system.conf.d/lab.conf": "[Manager]\nDefaultEnvironment=" + strings.Join(c.endpoints(), " ") + "\n",
			"/etc/environment":                    strings.Join(c.endpoints(), "\n") + "\n",
			"/etc/sudoers.d/lab":                  "Defaults env_file=/etc/environment\n",
		},
	}
}

func (c *Cloud) tell(ctx context.Context, action string, i *Instance) error {
	_, err := c.ec2(ctx, i.Region, action, url.Values{"InstanceId.1": {i.ID}})
	return err
}

// Terminate ends an instance without a shutdown. EC2 goes on listing it, without an address.
func (c *Cloud) Terminate(ctx context.Context, i *Instance) error {
	if i.Host != nil {
		if err := i.Host.Remove(ctx); err != nil {
			return err
		}
		c.mu.Lock()
		c.disks[i.Name] = i.disk
		c.mu.Unlock()
	}
	return c.tell(ctx, "TerminateInstances", i)
}

// Stop takes an instance's power. It keeps its address and its disks.
func (c *Cloud) Stop(ctx context.Context, i *Instance) error {
	if i.Host != nil {
		if err := i.Host.Kill(ctx); err != nil {
			return err
		}
	}
	return c.tell(ctx, "StopInstances", i)
}

// Start boots a stopped instance.
func (c *Cloud) Start(ctx context.Context, i *Instance) error {
	if err := c.tell(ctx, "StartInstances", i); err != nil {
		return err
	}
	return i.Host.PowerOn(ctx)
}

// Reboot resets an instance. EC2 lists it as running all the while.
func (c *Cloud) Reboot(ctx context.Context, i *Instance) error {
	if err := i.Host.Kill(ctx); err != nil {
		return err
	}
	return i.Host.PowerOn(ctx)
}
