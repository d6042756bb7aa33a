package etcd

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/founding"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
	"gopkg.in/yaml.v3"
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
