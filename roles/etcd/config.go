package etcd

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/modules"
	clusterrole "github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/etcd/founding"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

//go:embed etcd.yml.tmpl
var configText string

//go:embed drop-in.conf
var dropInText string

// The values of initial-cluster-state.
const (
	stateNew      = "new"
	stateExisting = "existing"
)

// bootstrap has the settings that etcd reads only while a member has no data.
type bootstrap struct {
	Cluster string `yaml:"initial-cluster"`
	State   string `yaml:"initial-cluster-state"`
}

func (m *member) config(begin bootstrap) modules.Template {
	timing := m.timing(m.view)
	return modules.Template{
		Path: configPath, Text: configText, Attributes: modules.Root(0o644),
		Data: map[string]any{
			"Name": m.me.Name, "DataDir": m.data, "Token": m.view.Cluster, "Begin": begin,
			"PeerURL": m.me.Peer.String(), "ClientURL": m.me.Client.String(), "LocalURL": m.local(),
			"HeartbeatInterval": timing.HeartbeatInterval, "ElectionTimeout": timing.ElectionTimeout,
			"Retention": m.CompactionRetention.String(), "QuotaBytes": int64(m.QuotaMB) << 20,
			"LogLevel": m.LogLevel, "TLS": m.tls(), "MetricsURL": m.metricsURL(),
		},
	}
}

// metricsURL is a place of their own for metrics, "" where the client port has them.
func (m *member) metricsURL() string {
	if !m.view.Monitored() || !metricsApart(m.view) {
		return ""
	}
	return m.metrics(m.view).String()
}

// tls has the files with which etcd shows who it is, to members and clients. It asks
// both for a certificate, and reads its own again for each connection.
func (m *member) tls() *modules.TLS {
	if !m.secured() {
		return nil
	}
	return &modules.TLS{Authority: pki.AuthorityPath, Certificate: pki.CertificatePath(Name), Key: pki.KeyPath(Name)}
}

// shield keeps etcd from what it has no need of. Without its data it would not start.
func (m *member) shield() string {
	const shield = `ProtectSystem=full
PrivateTmp=yes
ProtectKernelTunables=yes
ProtectKernelModules=yes
ProtectControlGroups=yes
`
	if strings.HasPrefix(m.data, "/home/") {
		return shield
	}
	return shield + "ProtectHome=yes\n"
}

// keptBootstrap returns the settings with which a member with data once started. They
// stay in its file: else each member that joins or leaves would change the files of
// all others.
func (m *member) keptBootstrap(ctx context.Context, r modules.Reader) (bootstrap, error) {
	c, err := readConfigured(ctx, r)
	if err != nil || c.Begin.Cluster != "" && c.Begin.State != "" {
		return c.Begin, err
	}
	return bootstrap{Cluster: founding.InitialCluster(m.members), State: stateExisting}, nil
}

// configured is what the configuration file on the host says, from an earlier run or
// from somebody else.
type configured struct {
	Token     string    `yaml:"initial-cluster-token"`
	DataDir   string    `yaml:"data-dir"`
	PeerURL   string    `yaml:"initial-advertise-peer-urls"`
	ClientURL string    `yaml:"advertise-client-urls"`
	Begin     bootstrap `yaml:",inline"`
}

func readConfigured(ctx context.Context, r modules.Reader) (configured, error) {
	var c configured
	text, err := r.ReadFile(ctx, configPath, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err == nil {
		err = yaml.Unmarshal(text, &c)
	}
	if err != nil {
		return c, fmt.Errorf("%s says which member this host is: %w", configPath, err)
	}
	return c, nil
}

// refuseOtherName refuses a host whose etcd belongs to a cluster of another name.
// Under the new name it would look like a host without data.
func (m *member) refuseOtherName(ctx context.Context, r modules.Reader) error {
	c, err := readConfigured(ctx, r)
	if err != nil || c.Token == "" || c.Token == m.view.Cluster {
		return err
	}
	if data, err := hasData(ctx, r, c.DataDir); err != nil || !data {
		return err
	}
	return runner.Refusing("etcd of %s is a member of the cluster %q (%s), with data in %s, and the inventory says %q",
		m.me.Name, c.Token, configPath, c.DataDir, m.view.Cluster).
		Because("cluster.name cannot be changed once the cluster exists").
		Next("put %q back", c.Token).
		Next("or, to move this host to another cluster, take it out of that one first "+
			"(`pgrun remove-node.yml -e host=%s` with that cluster's inventory) and move %s away", m.me.Name, c.DataDir)
}

// The timing within one site is etcd's own. That between sites bears round trips of 200 ms, and an
// election, which begins within twice the timeout, takes less than half of Patroni's usual retry_timeout.
const (
	nearHeartbeat, nearElection = 100, 1000
	farHeartbeat, farElection   = 200, 2000
)

func spansSites(v *runner.View) bool { return len(clusterrole.Sites(v, Name)) > 1 }

// timing follows from the inventory and not from a measurement, so that all members come to the same.
func (r *Role) timing(v *runner.View) api.Timing {
	if r.HeartbeatInterval == 0 && r.ElectionTimeout == 0 && spansSites(v) {
		return api.Timing{HeartbeatInterval: farHeartbeat, ElectionTimeout: farElection}
	}
	return api.Timing{
		HeartbeatInterval: cmp.Or(r.HeartbeatInterval, nearHeartbeat),
		ElectionTimeout:   cmp.Or(r.ElectionTimeout, nearElection),
	}
}

// withTiming adds the timing to what a member publishes, where the members are at several sites.
func (r *Role) withTiming(v *runner.View, told api.Published) any {
	if !spansSites(v) {
		return told
	}
	return struct {
		api.Published
		api.Timing
	}{told, r.timing(v)}
}

// validateEqualTiming refuses a timing that was written for one site's hosts only.
func validateEqualTiming(v *runner.View) {
	first := v.First(Name)
	here, there := api.TimingOf(v.Host), api.TimingOf(first)
	if here == there {
		return
	}
	key := "election_timeout"
	if here.ElectionTimeout == there.ElectionTimeout {
		key = "heartbeat_interval"
	}
	v.Problem(key, "heartbeat_interval and election_timeout are %d and %d ms here, and %d and %d ms on %s: "+
		"members that differ depose each other's leaders; write them where they apply to all members",
		here.HeartbeatInterval, here.ElectionTimeout, there.HeartbeatInterval, there.ElectionTimeout, first.Name)
}
