package pgmonitor

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/netip"

	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/derived"
	"github.com/pgrun/pgrun/runner"
)

// Alertmanagers exchange silences as well as what they have sent, so only they may connect to each other.
const (
	peerName            = "alertmanager.invalid"
	peerCertificatePath = pgrunDir + "/alertmanager.crt"
	peerKeyPath         = pgrunDir + "/alertmanager.key"
	peerConfigPath      = pgrunDir + "/alertmanager-peers.yml"
)

// applyAlertmanager runs Alertmanager. Several deduplicate their notifications; a single one listens for no peers.
func (r *Role) applyAlertmanager(ctx context.Context, t *runner.Target, private modules.Attributes) error {
	version, err := apt.InstalledVersion(ctx, t, alertmanager)
	if err != nil {
		return err
	}
	lacksTLS := versions.Older(version, "0.24")
	if t.Size(runner.Monitors) > 1 && lacksTLS {
		t.Warn("each monitor host sends its own notifications, since Alertmanager %s cannot authenticate its peers", version)
	}
	if t.Size(runner.Monitors) < 2 || lacksTLS {
		return r.alertmanagerService("--cluster.listen-address=").Apply(ctx, t, r.alertmanagerConfig(private))
	}
	certificate, key, err := derived.Certificate(peerName, t.Cluster, r.Password, x509.ExtKeyUsageServerAuth,
		x509.ExtKeyUsageClientAuth)
	if err != nil {
		return err
	}
	s := r.alertmanagerService(r.listPeerFlags(t.View)...)
	s.Unit.Restart = []string{peerCertificatePath, peerConfigPath}
	s.Needs = []modules.Module{
		modules.Func{Name: "file " + peerKeyPath, Find: func(ctx context.Context, h modules.Reader) (*modules.Change, error) {
			change, err := modules.File{Path: peerKeyPath, Content: key, Attributes: private}.Check(ctx, h)
			if change != nil {
				change.Before, change.After = nil, nil // a diff would show the key
			}
			return change, err
		}},
		modules.File{Path: peerCertificatePath, Content: certificate, Attributes: modules.Root(0o644)},
		modules.File{Path: peerConfigPath, Attributes: modules.Root(0o644), Content: fileHeader + fmt.Sprintf(
			`tls_server_config:
  cert_file: %[1]s
  key_file: %[2]s
  client_ca_file: %[1]s
  client_auth_type: RequireAndVerifyClientCert
tls_client_config:
  cert_file: %[1]s
  key_file: %[2]s
  ca_file: %[1]s
  server_name: %[3]s
`, peerCertificatePath, peerKeyPath, peerName)},
	}
	return s.Apply(ctx, t, r.alertmanagerConfig(private))
}

func (r *Role) listPeerFlags(v *runner.View) []string {
	at := func(p runner.Peer) string {
		return netip.AddrPortFrom(p.Address, uint16(r.AlertmanagerPeerPort)).String()
	}
	list := []string{"--cluster.listen-address=" + at(v.Host), "--cluster.tls-config=" + peerConfigPath}
	for _, p := range v.Group(runner.Monitors) {
		if p.Name != v.Host.Name {
			list = append(list, "--cluster.peer="+at(p))
		}
	}
	return list
}
