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

	"github.com/pgrun/pgrun/internal/guard/groups"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/etcd/founding"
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

// bootstrap holds the settings that etcd reads only when a member has no data.
type bootstrap struct {
	Cluster string `yaml:"initial-cluster"`
	State   string `yaml:"initial-cluster-state"`
}

func (m *member) configFile(initial bootstrap, plain plainPorts) modules.Template {
	peer, client, listen := m.listURLs(plain)
	timing := m.raftTiming(m.view)
	return modules.Template{
		Path: configPath, Text: configText, Attributes: modules.Root(0o644),
		Data: map[string]any{
			"Name": m.me.Name, "DataDir": m.data, "Token": m.view.Cluster, "Begin": initial,
			"PeerURL": peer, "ClientURL": client, "ListenURLs": listen,
			"HeartbeatInterval": timing.HeartbeatInterval, "ElectionTimeout": timing.ElectionTimeout,
			"Retention": m.CompactionRetention.String(), "QuotaBytes": int64(m.QuotaMB) << 20,
			"LogLevel": m.LogLevel, "TLS": m.tlsFiles(), "MetricsURL": m.metricsURL(),
		},
	}
}

// metricsURL returns the separate listener for metrics, or "" if the client port serves them.
func (m *member) metricsURL() string {
	if !m.view.Monitored() || !hasMetricsPort(m.view) {
		return ""
	}
	return m.metricsAddress(m.view).String()
}

// tlsFiles returns the files with which etcd authenticates to peers and clients. etcd requires a certificate from both
// peers and clients, and rereads its own certificate for each connection.
func (m *member) tlsFiles() *modules.TLS {
	if !m.usesTLS() {
		return nil
	}
	return &modules.TLS{Authority: pki.AuthorityPath, Certificate: pki.CertificatePath(Name), Key: pki.KeyPath(Name)}
}

// unitHardening returns the systemd sandboxing options. ProtectHome is omitted if the data is under /home, since etcd
// could not start then.
func (m *member) unitHardening() string {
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

// originalBootstrap returns the bootstrap settings that this member was first started with. They stay in its
// configuration file unchanged; otherwise every membership change would rewrite the files of all other members.
func (m *member) originalBootstrap(ctx context.Context, r modules.Reader) (bootstrap, error) {
	c, err := readHostConfig(ctx, r)
	if err != nil || c.Begin.Cluster != "" && c.Begin.State != "" {
		return c.Begin, err
	}
	return bootstrap{Cluster: founding.InitialCluster(m.members), State: stateExisting}, nil
}

// hostConfig is the etcd configuration file found on the host, whether or not pgrun wrote it.
type hostConfig struct {
	Token     string    `yaml:"initial-cluster-token"`
	DataDir   string    `yaml:"data-dir"`
	PeerURL   string    `yaml:"initial-advertise-peer-urls"`
	ClientURL string    `yaml:"advertise-client-urls"`
	Begin     bootstrap `yaml:",inline"`
}

func readHostConfig(ctx context.Context, r modules.Reader) (hostConfig, error) {
	var c hostConfig
	text, err := r.ReadFile(ctx, configPath, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err == nil {
		err = yaml.Unmarshal(text, &c)
	}
	if err != nil {
		return c, fmt.Errorf("cannot read this host's member settings from %s: %w", configPath, err)
	}
	return c, nil
}

// refuseOtherName rejects a host whose etcd belongs to a cluster with another name. Under the new name, the host would
// appear to have no data.
func (m *member) refuseOtherName(ctx context.Context, r modules.Reader) error {
	c, err := readHostConfig(ctx, r)
	if err != nil || c.Token == "" || c.Token == m.view.Cluster {
		return err
	}
	if data, err := hasData(ctx, r, c.DataDir); err != nil || !data {
		return err
	}
	return runner.Refusing("etcd of %s is a member of the cluster %q (%s), with data in %s, but the inventory says %q",
		m.me.Name, c.Token, configPath, c.DataDir, m.view.Cluster).
		Because("cluster.name cannot be changed once the cluster exists").
		Next("change it back to %q", c.Token).
		Next("or, to move this host to another cluster, first remove it with its current cluster's inventory: "+
			"`pgrun remove-node.yml -e host=%s`", m.me.Name).
		Next("then move %s away", c.DataDir)
}

// Raft timing in milliseconds. The near values, for one site, are etcd's defaults. The far values, for several sites,
// tolerate round trips of 200 ms. Even with those, an election (which starts within twice the timeout) takes less than
// half of Patroni's usual retry_timeout.
const (
	nearHeartbeat, nearElection = 100, 1000
	farHeartbeat, farElection   = 200, 2000
)

func spansSites(v *runner.View) bool { return len(groups.Sites(v, Name)) > 1 }

// raftTiming returns the heartbeat interval and the election timeout. They are derived from the inventory rather than
// measured, so that all members get the same values.
func (r *Role) raftTiming(v *runner.View) api.Timing {
	if r.HeartbeatInterval == 0 && r.ElectionTimeout == 0 && spansSites(v) {
		return api.Timing{HeartbeatInterval: farHeartbeat, ElectionTimeout: farElection}
	}
	return api.Timing{
		HeartbeatInterval: cmp.Or(r.HeartbeatInterval, nearHeartbeat),
		ElectionTimeout:   cmp.Or(r.ElectionTimeout, nearElection),
	}
}

// withTiming adds the Raft timing to the data that a member publishes to other hosts, if the members span several
// sites.
func (r *Role) withTiming(v *runner.View, published api.Published) any {
	if !spansSites(v) {
		return published
	}
	return struct {
		api.Published
		api.Timing
	}{published, r.raftTiming(v)}
}

// validateEqualTiming rejects timing settings that differ between members, such as those set for one site only.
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
	v.Problem(key, "heartbeat_interval and election_timeout are %d and %d ms here, but %d and %d ms on %s: different "+
		"values cause needless leader elections; set both options in a group that contains all members",
		here.HeartbeatInterval, here.ElectionTimeout, there.HeartbeatInterval, there.ElectionTimeout, first.Name)
}
