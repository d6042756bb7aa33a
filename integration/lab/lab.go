// Package lab creates realistic hosts on one machine: systemd containers with sshd, their own network and static
// addresses, as bare as a new cloud instance. Debian packages come from Debian's mirror or from the cache in the image.
//
//	l, err := lab.Up(ctx, lab.Config{Name: "demo", Dir: ".lab", Hosts: []string{"db1", "db2", "db3", "lb1"}})
//	defer l.Down(ctx)
//
// Up writes everything that pgrun needs to Dir: inventory.yml, key, known_hosts and secrets/. Labs with different names
// can run side by side. testcontainers creates the containers and serves Exec; everything else uses the docker CLI,
// because its messages are familiar. Down removes all containers, volumes and the network, which it finds by a label
// with the lab's name.
package lab

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/integration/docker"
	"github.com/pgrun/pgrun/integration/image"
	"github.com/pgrun/pgrun/integration/internal/machine"
	"golang.org/x/sync/errgroup"
)

// label marks everything that belongs to a lab; its value is the lab's name.
const label = "org.pgrun.lab"

// Config configures a lab. Every field except Hosts is optional.
type Config struct {
	Name    string       // default: "demo"
	Dir     string       // where inventory and key are written; default: ".lab"
	Release string       // "trixie" (default), "bookworm" or "forky"
	Bare    bool         // no cached packages, to test the full installation
	Ready   bool         // packages preinstalled, to speed up tests of later steps
	Older   bool         // apt sees only older versions until Publish
	Subnet  netip.Prefix // default: a /24 that this machine does not use
	Hosts   []string     // db*: etcd and postgres; lb*: balancers; others belong to no group
	// KeepsDefaults leaves out the keys with which the lab's inventories accept risks that most tests are not about: no
	// backups, pools in transaction mode, and unlogged tables that a switchover empties.
	KeepsDefaults bool
	Extras        // for all of these hosts
}

// Lab is a running lab.
type Lab struct {
	Config
	Hosts []*Host
}

// Default returns the configuration that make demo uses.
func Default() Config {
	return Config{Hosts: []string{"db1", "db2", "db3", "lb1"}, Extras: Extras{Reboots: true}}.withDefaults()
}

func (c Config) withDefaults() Config {
	if c.Name == "" {
		c.Name = "demo"
	}
	if c.Dir == "" {
		c.Dir = ".lab"
	}
	if c.Release == "" {
		c.Release = "trixie"
	}
	return c
}

// imageStage returns the Dockerfile stage that the hosts are created from.
func (c Config) imageStage() string {
	switch {
	case c.Stage != "":
		return c.Stage
	case c.Older && c.Ready:
		return "older-installed"
	case c.Older:
		return "older"
	case c.Bare:
		return "bare"
	case c.Ready:
		return "installed"
	}
	return "cached"
}

var labName = regexp.MustCompile(`^[a-z][a-z0-9-]{0,30}$`)

func (c Config) validate() error {
	if !labName.MatchString(c.Name) {
		return fmt.Errorf("lab name %q: want lower-case letters, digits and dashes", c.Name)
	}
	if _, ok := image.Releases()[c.Release]; !ok {
		return fmt.Errorf("release %q: want bookworm, trixie or forky", c.Release)
	}
	if c.Older && (c.Bare || c.Stage != "") {
		return errors.New("older versions come with an image of their own: leave out bare and stage")
	}
	if len(c.Hosts) == 0 {
		return errors.New("a lab needs at least one host")
	}
	return nil
}

// Up creates a new lab. It first removes any leftovers of a lab with the same name.
func Up(ctx context.Context, config Config) (*Lab, error) {
	config = config.withDefaults()
	if err := config.validate(); err != nil {
		return nil, err
	}
	if err := machine.Check(ctx); err != nil {
		return nil, err
	}
	if err := Remove(ctx, config.Name); err != nil {
		return nil, err
	}
	from, err := prepareTemplate(ctx, config.imageStage(), config.Release, config.Extras)
	if err != nil {
		return nil, err
	}
	l := &Lab{Config: config}
	if err := l.start(ctx, from); err != nil {
		return nil, errors.Join(err, Remove(context.WithoutCancel(ctx), config.Name))
	}
	return l, nil
}

func (l *Lab) start(ctx context.Context, from hostTemplate) error {
	if err := l.prepareDir(); err != nil {
		return err
	}
	key, err := newKey(filepath.Join(l.Dir, "key"))
	if err != nil {
		return err
	}
	if l.Subnet, err = makeNetwork(ctx, l.Name, l.Subnet); err != nil {
		return err
	}
	for i, name := range l.Config.Hosts {
		l.Hosts = append(l.Hosts, &Host{Name: name, Address: hostAddress(l.Subnet, i), lab: l.Name})
	}
	if err := l.forEachHost(ctx, func(ctx context.Context, h *Host) error { return h.boot(ctx, from, key) }); err != nil {
		return err
	}
	if err := l.checkForwarding(ctx); err != nil {
		return err
	}
	return l.writeFiles()
}

// prepareDir removes the files of an earlier Up from the lab's directory.
func (l *Lab) prepareDir() (err error) {
	if l.Dir, err = filepath.Abs(l.Dir); err != nil {
		return err
	}
	for _, name := range []string{
		"inventory.yml", "key", "key.pub", "known_hosts", "secrets", "starter.yml", "ca.crt", "group_vars/all.yml",
	} {
		if err := os.RemoveAll(filepath.Join(l.Dir, name)); err != nil {
			return err
		}
	}
	return os.MkdirAll(filepath.Join(l.Dir, "secrets"), 0o700)
}

// Attach finds a lab that is up.
func Attach(ctx context.Context, config Config) (*Lab, error) {
	config = config.withDefaults()
	out, err := docker.Command(ctx, "ps", "--all", "--filter", "label="+label+"="+config.Name,
		"--format", `{{.Label "`+label+`.host"}} {{.Label "`+label+`.address"}}`)
	if err != nil {
		return nil, err
	}
	l := &Lab{Config: config}
	if l.Dir, err = filepath.Abs(l.Dir); err != nil {
		return nil, err
	}
	for line := range strings.Lines(out) {
		name, addr, _ := strings.Cut(strings.TrimSpace(line), " ")
		ip, err := netip.ParseAddr(addr)
		if err != nil {
			return nil, fmt.Errorf("container of %s: %w", name, err)
		}
		l.Hosts = append(l.Hosts, &Host{Name: name, Address: ip, lab: config.Name})
		if !l.Subnet.IsValid() {
			l.Subnet = netip.PrefixFrom(ip, 24).Masked()
		}
	}
	if len(l.Hosts) == 0 {
		return nil, fmt.Errorf("no lab named %s is up", config.Name)
	}
	slices.SortFunc(l.Hosts, func(a, b *Host) int { return a.Address.Compare(b.Address) })
	return l, nil
}

// Down removes the lab's containers, volumes and network. The directory is kept for inspection until the next Up.
func (l *Lab) Down(ctx context.Context) error { return Remove(ctx, l.Name) }

// Host finds a host by name.
func (l *Lab) Host(name string) *Host {
	for _, h := range l.Hosts {
		if h.Name == name {
			return h
		}
	}
	return nil
}

// Inventory is the path of the lab's inventory.
func (l *Lab) Inventory() string { return filepath.Join(l.Dir, "inventory.yml") }

func (l *Lab) forEachHost(ctx context.Context, do func(context.Context, *Host) error) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, h := range l.Hosts {
		group.Go(func() error {
			if err := do(ctx, h); err != nil {
				return fmt.Errorf("%s: %w", h.Name, err)
			}
			return nil
		})
	}
	return group.Wait()
}
