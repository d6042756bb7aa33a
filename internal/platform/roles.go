package platform

import (
	"context"
	"errors"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Elector is a role that can determine whether its host is the leader. Tasks see the result as the fact pgrun_leader.
type Elector interface {
	// Leads reports whether the host is the leader. It may be called on any host, and the receiver holds only the role's
	// defaults. It returns false if the role was never set up on the host.
	Leads(ctx context.Context, r modules.Reader) (bool, error)
}

// Authority is a role that provides the CA certificate (PEM) that clients use to verify the servers. Its method returns
// "" if there is no CA.
type Authority interface{ Authority() string }

// LoginLister is a role that lists the logins of the cluster's databases.
type LoginLister interface{ Logins() []runner.Login }

// Recorder is a role that records the last run on a host, for monitoring.
type Recorder interface {
	// Record is called at the end of every run that could change the host, regardless of the run's roles. The receiver
	// holds the role's defaults. Record writes nothing if the host is not monitored.
	Record(ctx context.Context, h modules.Host, last runner.LastRun) error
}

// Signer is the role that holds the CA key. It signs on the controller, or with --local in the process that runs the
// roles.
type Signer interface {
	runner.SecretValidator
	// Kept returns the section's keys (settings) that stay on the controller and are never sent to a host.
	Kept() []string
	// Sign returns a PEM certificate for the view's host. The host may be compromised, so only the public key is taken
	// from its request.
	Sign(ctx context.Context, v *runner.View, request runner.SigningRequest) ([]byte, error)
}

// ErrUnsigned is returned by Target.Sign when the run has no Signer.
var ErrUnsigned = errors.New("this run has no CA to sign certificates")

// SourceReader is a role that has steps with the scope ReadsSource.
type SourceReader interface {
	// Tunnels returns the ways from this host to the source cluster, best first. The controller opens one of them.
	Tunnels(v *runner.View) []Tunnel
}

// Tunnel is a pair of helper commands whose standard streams the controller joins. So the two clusters need no
// connection or credentials for each other, and the access ends with the run.
type Tunnel struct {
	Host   string   // of the source cluster
	Server []string // runs on Host
	Client []string // runs on this host, with the server's greeting as one more argument
}

// Replicator is a role with secrets that replication copies to a standby cluster. Both clusters must therefore use the
// same values for them.
type Replicator interface {
	// Replicated returns the section keys of those secrets.
	Replicated() []string
}

// Rotator is an Authority whose CA can be rotated.
type Rotator interface {
	Authority
	// NextAuthority returns the certificate (PEM) of the next CA, or "".
	NextAuthority() string
}

// SideReporter is the role that determines whether a cluster accepts writes.
type SideReporter interface {
	// Side is called before the first play. It may be called on any host, and the receiver holds only the role's defaults.
	// It times out within seconds.
	Side(ctx context.Context, o *runner.Observer, withSettings bool) runner.Side
}
